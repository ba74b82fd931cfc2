{{- if (.Values.networkPolicy).enabled }}
{{- $servers := dict "podSelector" (dict "matchLabels" (include "aviary.selector" . | fromYaml)) }}
{{- $release := dict "podSelector" (dict "matchLabels" (include "aviary.labels" . | fromYaml)) }}
{{- $namespace := list (dict "podSelector" dict) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "aviary.metadata" (list . "") }}
spec:
  podSelector: {{ toJson $servers.podSelector }}
  policyTypes: [Ingress]
  ingress:
    - from: [{{ toJson $servers }}]
    - ports: [{port: {{ include "aviary.clientPort" . }}}]
      {{- if not .Values.networkPolicy.allowExternal }}
      from: {{ append (.Values.networkPolicy.clients | default $namespace) $release | toJson }}
      {{- end }}
    - ports: [{port: 7000}]
      from: {{ .Values.networkPolicy.monitoring | default $namespace | toJson }}
{{- end }}
