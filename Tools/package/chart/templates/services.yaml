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
