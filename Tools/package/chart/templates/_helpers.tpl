{{- define "aviary.name" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name }}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name)) }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
{{- fail (printf "the name %s must start with a letter, and have at most 45 lowercase letters, digits and hyphens; rename the release, or set fullnameOverride" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "aviary.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "aviary.selector" -}}
{{ include "aviary.labels" . }}
app.kubernetes.io/component: server
{{- end }}

{{/* The metadata of an object. Takes the root context and the suffix of the name. */}}
{{- define "aviary.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ include "aviary.name" $root }}{{ last . }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- include "aviary.labels" $root | nindent 4 }}
{{- end }}

{{- define "aviary.service" }}{{ include "aviary.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}

{{/* What all pods share. It ends with the list of volumes, which the caller continues. */}}
{{- define "aviary.pod" -}}
enableServiceLinks: false
{{- if ne (toString (.Values.podSecurityContext).enabled) "false" }}
securityContext: {{ toJson (omit (.Values.podSecurityContext | default dict) "enabled") }}
{{- end }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with concat (.Values.image.pullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ quote .name }}{{ else }}{{ quote . }}{{ end }}
  {{- end }}
{{- end }}
volumes:
  - name: tmp
    emptyDir: {medium: Memory, sizeLimit: 16Mi}
  - name: scratch
    emptyDir: {}
{{- end }}

{{/* Takes the root context, and the items of the Secret to mount; none for all. */}}
{{- define "aviary.secretVolumes" -}}
{{- $root := first . -}}
- name: secret
  secret:
    secretName: {{ $root.Values.existingSecret | default (include "aviary.name" $root) | quote }}
    defaultMode: 0440
    items: {{ toJson (last .) }}
{{- with $root.Values.tlsSecret }}
- name: tls
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
{{- end }}
{{- end }}

{{- define "aviary.secretMounts" -}}
- {name: secret, mountPath: /secret, readOnly: true}
{{- if .Values.tlsSecret }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end }}

{{/* What all containers share. It ends with the list of mounts, which the caller continues. */}}
{{- define "aviary.container" -}}
image: "{{ include "aviary.repository" . }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources: {{ include "aviary.resources" . }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: scratch, mountPath: /scratch}
{{- end }}

{{/* Takes the root context, the size and class, and the existing claim, whose class a global value must not change. */}}
{{- define "aviary.claim" -}}
{{- $wanted := index . 1 -}}
{{- $inherited := ((first .).Values.global).storageClass -}}
{{- if and $inherited (last .) }}{{ $inherited = (last .).spec.storageClassName }}{{ end -}}
{{- $class := $wanted.className | default $inherited | default "-" -}}
accessModes: [ReadWriteOnce]
{{- if ne $class "-" }}
storageClassName: {{ quote $class }}
{{- end }}
resources:
  requests: {storage: {{ quote $wanted.size }}}
{{- end }}

{{/* zoo.cfg. It does not depend on replicas, so scaling restarts no pod. */}}
{{- define "aviary.config" -}}
{{- $fixed := dict
  "dataDir" "/data/aviary"
  "dynamicConfigFile" "/data/servers"
  "clientPortAddress" "0.0.0.0"
  "quorumListenOnAllIPs" true
  "admin.enableServer" true
  "admin.serverPort" 8080
  "aviary.usersFile" "/tmp/users"
  "metricsProvider.className" "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
  "metricsProvider.httpPort" 7000 }}
{{- if .Values.tlsSecret }}
{{- $fixed = merge $fixed (dict "aviary.tlsDirectory" "/tmp/tls" "secureClientPort" 2281 "sslQuorum" true) }}
{{- else }}
{{- /* The image sets up TLS on the client port for the chart's own tools. */}}
{{- range list "secureClientPort" "aviary.tlsDirectory" "client.portUnification" "ssl.keyStore.location" "ssl.clientAuth" }}
{{- if hasKey $.Values.config . }}
{{- fail "config cannot enable TLS, because the chart depends on those settings; set tlsSecret instead" }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key, $_ := .Values.config }}
{{- if or (hasKey $fixed $key) (hasPrefix "server." $key) (has $key (list "clientPort" "dataLogDir" "admin.serverAddress" "admin.forceHttps" "sessionRequireClientSASLAuth")) }}
{{- fail (printf "config.%s cannot be set, because the chart depends on its value; remove it" $key) }}
{{- end }}
{{- end }}
{{- $defaults := dict "aviary.holdUpgrades" "true" "aviary.peerSecretFile" "/secret/peer-secret" }}
{{- with regexFind `-Djute\.maxbuffer=\w+` (toJson (pick .Values "jvmFlags" "env" "extraEnvVars")) }}
{{- $defaults = set $defaults "jute.maxbuffer" (trimPrefix "-Djute.maxbuffer=" .) }}
{{- end }}
{{- range $key, $value := mergeOverwrite $defaults .Values.config $fixed }}
{{ $key }}={{ if kindIs "string" $value }}{{ $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}
