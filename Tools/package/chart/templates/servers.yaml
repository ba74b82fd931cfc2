{{- define "aviary.serverTemplate" }}
{{- $name := include "aviary.name" . }}
  template:
    metadata:
      labels: {{ include "aviary.podLabels" (list . "aviary.selector") }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      serviceAccountName: {{ $name }}
      # A pod normally stops within seconds, but keeps voting for most of this time if the quorum needs it.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 600 | int }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "aviary.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              {{- include "aviary.selector" . | nindent 14 }}
      {{- include "aviary.pod" . | nindent 6 }}
        {{- include "aviary.secretVolumes" (list . list) | nindent 8 }}
        - name: mode
          configMap: {name: {{ $name }}-mode}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      containers:
        - name: aviary
          command: [aviary-pod, serve]
          args: {{ toJson .Values.args }}
          env:
            - name: AVIARY_POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: AVIARY_NAME, value: {{ $name }}}
            - {name: AVIARY_NAMESPACE, value: {{ quote .Release.Namespace }}}
            - {name: AVIARY_DOMAIN, value: {{ $name }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}}
            - {name: AVIARY_CLIENT_PORT, value: {{ include "aviary.clientPort" . | quote }}}
            - {name: TMPDIR, value: /scratch}
            # A ConfigMap would also hand a mistake to the pods that a rollout has not reached.
            - name: AVIARY_CONFIG
              value: |
                {{- include "aviary.config" . | trim | replace "$" "$$" | nindent 16 }}
          ports:
            - {name: client, containerPort: {{ include "aviary.clientPort" . }}}
            - {name: peer, containerPort: 2888}
            - {name: http, containerPort: 8080}
            - {name: metrics, containerPort: 7000}
          # The server answers nothing while it opens or rebuilds its store.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 3600
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              exec:
                command: [aviary-pod, pre-stop]
          {{- include "aviary.container" . | nindent 10 }}
            {{- include "aviary.secretMounts" . | nindent 12 }}
            - {name: data, mountPath: /data}
            - {name: mode, mountPath: /mode, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
{{- end }}

{{- include "aviary.checkValues" . -}}
{{- $name := include "aviary.name" . -}}
{{- $template := include "aviary.serverTemplate" . | trimPrefix "\n" -}}
{{- include "aviary.checkRollout" (list . (sha256sum $template)) -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "aviary.metadata" (list . "") }}
  annotations: {aviary/template: {{ sha256sum $template | quote }}}
spec:
  replicas: {{ include "aviary.replicas" . }}
  serviceName: {{ $name }}-headless
  # No pod is ready before a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "aviary.selector" . | nindent 6 }}
{{ $template }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        {{- $existing := ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).volumeClaimTemplates | default list }}
        {{- $size := (.Values.persistence).size | default .Values.storage.size }}
        {{- $class := .Values.storage.className | default (.Values.persistence).storageClass }}
        {{- include "aviary.claim" (list . (dict "size" $size "className" $class) (first $existing)) | nindent 8 }}
---
# Unlike the pod template, this can change without a rolling restart.
apiVersion: v1
kind: ConfigMap
{{ include "aviary.metadata" (list . "-mode") }}
data:
  maintenance: {{ .Values.maintenance | default list | join "\n" | quote }}
  migrating: {{ .Values.migrating | default false | quote }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "aviary.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "aviary.selector" . | nindent 6 }}
