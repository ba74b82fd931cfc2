{{- if .Values.monitoring.enabled }}
{{- $job := printf "%s/%s" .Release.Namespace (include "aviary.name" .) -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "aviary.metadata" (list . "") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "aviary.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      relabelings:
        # The alerts treat each job as one cluster.
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "aviary.metadata" (list . "") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "alerts.yml" | replace `job="aviary"` (printf "job=%q" $job) | nindent 2 }}
{{- end }}
