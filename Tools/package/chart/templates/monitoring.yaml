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
  {{- .Files.Get "alerts.yml" | replace `job="aviary"` (printf "job=%q" $job) | trim | nindent 2 }}
    {{- if .Values.backup.enabled }}
    {{- $cron := printf `{namespace=%q,cronjob="%s-backup"}` .Release.Namespace (include "aviary.name" .) }}
    - name: aviary-backup
      rules:
        - alert: AviaryBackupOld
          expr: time() - (kube_cronjob_status_last_successful_time{{ $cron }} or kube_cronjob_created{{ $cron }}) > 26 * 3600
          labels:
            severity: warning
          annotations:
            summary: "No backup of {{ $job }} has succeeded for a day: check the logs of the backup jobs"
    {{- end }}
{{- end }}
