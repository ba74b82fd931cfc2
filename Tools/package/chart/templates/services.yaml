{{- with lookup "v1" "Service" .Release.Namespace (include "aviary.name" .) }}
{{- if ne (toString (first .spec.ports).port) (include "aviary.clientPort" $) }}
{{- fail "tlsSecret cannot be set or cleared after the install, nor can the port change, because the servers would lose contact; install another release, and restore a backup there" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
{{ include "aviary.metadata" (list . "") }}
spec:
  selector:
    {{- include "aviary.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ include "aviary.clientPort" . }}, targetPort: client}
---
apiVersion: v1
kind: Service
{{ include "aviary.metadata" (list . "-headless") }}
    app.kubernetes.io/component: server
spec:
  clusterIP: None
  # Servers must find each other to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "aviary.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ include "aviary.clientPort" . }}, targetPort: client}
    - {name: peer, port: 2888, targetPort: peer}
    - {name: metrics, port: 7000, targetPort: metrics}
