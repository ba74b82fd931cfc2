{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
{{ include "aviary.metadata" (list . "") }}
  annotations:
    helm.sh/resource-policy: keep
# helm template cannot look up the present values, and generates new ones. The API server must refuse those.
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace (include "aviary.name" .) }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  peer-secret: {{ randAlphaNum 48 | b64enc }}
  admin-password: {{ randAlphaNum 32 | b64enc }}
  {{- end }}
{{- end }}
