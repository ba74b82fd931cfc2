{{/* A parent chart passes the values of the ZooKeeper chart that this one replaces, and computes addresses from them. */}}

{{- define "aviary.replicas" }}{{ ternary .Values.replicaCount .Values.replicas (hasKey .Values "replicaCount") }}{{ end }}

{{- define "aviary.clientPort" -}}
{{- $plain := coalesce .Values.port (.Values.containerPorts).client ((.Values.service).ports).client 2181 }}
{{- if .Values.tlsSecret }}2281{{ else }}{{ $plain }}{{ end }}
{{- end }}

{{/* Takes a Kubernetes quantity of bytes. */}}
{{- define "aviary.mebibytes" -}}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[kKMGT]i?$" (toString .) }}
{{- divf (mulf (trimSuffix $unit (toString .)) (get $factors $unit)) 1048576 | ceil | int }}
{{- end }}

{{/* Helm merges the default memory limit into values that set only a request. Kubernetes refuses a limit below the request. */}}
{{- define "aviary.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- $request := ($resources.requests).memory | default 0 }}
{{- if and (eq (toString ($resources.limits).memory) "1Gi") (gt (int (include "aviary.mebibytes" $request)) 1024) }}
{{- $_ := set $resources.limits "memory" $request }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/* Takes the root context and the checksum of the pod template. Kubernetes replaces the last pod first, even if another is down. */}}
{{- define "aviary.checkRollout" -}}
{{- $name := include "aviary.name" (first .) }}
{{- $namespace := (first .).Release.Namespace }}
{{- with lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $count := int .spec.replicas }}
{{- $isReady := false }}
{{- range ((lookup "v1" "Pod" $namespace (printf "%s-%d" $name (sub $count 1))).status).conditions }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}
{{- end }}
{{- $isNeeded := and $isReady (ge $count 3) (eq (int .status.readyReplicas) (int (add1 (div $count 2)))) }}
{{- $rolls := and (ne .spec.updateStrategy.type "OnDelete") (ne (get (.metadata.annotations | default dict) "aviary/template") (last $)) }}
{{- if and $isNeeded $rolls }}
{{- fail (printf "a pod of %s is not ready, so the quorum needs all others, and this upgrade would restart them; repair that pod first, or see \"Upgrading with a pod down\" in the manual" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A repository that names its registry keeps it. */}}
{{- define "aviary.repository" -}}
{{- $registry := (.Values.global).imageRegistry | default .Values.image.registry }}
{{- if and $registry (not (regexMatch "^(localhost|[^/]*[.:][^/]*)/" .Values.image.repository)) }}{{ $registry }}/{{ end }}
{{- .Values.image.repository }}
{{- end }}

{{/* A subchart ignores unknown values, unless that would drop a protection. Elsewhere they are mistakes. */}}
{{- define "aviary.checkValues" -}}
{{- if contains "/charts/" .Template.BasePath }}
{{- range $key, $remedy := dict "auth" "existingSecret and config" "tls" "tlsSecret" }}
{{- if contains `"enabled":true` (toJson (get $.Values $key)) }}
{{- fail (printf "%s.%s is a value of another chart, and would have no effect; disable it, and use %s" $.Chart.Name $key $remedy) }}
{{- end }}
{{- end }}
{{- if (.Values.persistence).existingClaim }}
{{- fail (printf "%s.persistence.existingClaim is not supported; each server gets a new volume" .Chart.Name) }}
{{- end }}
{{- if regexMatch "(^|/)(bitnami(legacy)?|signoz)/zookeeper$" .Values.image.repository }}
{{- fail (printf "%s.image is ZooKeeper's; set its repository and tag to those of Aviary's image" .Chart.Name) }}
{{- end }}
{{- else }}
{{- $unknown := omit .Values "global" "enabled" "replicas" "image" "config" "args" "existingSecret" "tlsSecret" "storage"
  "resources" "zoneSpread" "nodeSelector" "tolerations" "affinity" "priorityClassName" "podAnnotations" "podLabels"
  "podSecurityContext" "clusterDomain" "monitoring" "backup" "nameOverride" "fullnameOverride" "extraVolumes"
  "extraVolumeMounts" "networkPolicy" "maintenance" "migrating" "terminationGracePeriodSeconds" }}
{{- range $key, $_ := omit (.Values.networkPolicy | default dict) "enabled" "clients" "monitoring" }}
{{- $unknown = set $unknown (print "networkPolicy." $key) true }}
{{- end }}
{{- range $key, $_ := omit .Values.image "registry" "repository" "tag" "pullPolicy" "pullSecrets" }}
{{- $unknown = set $unknown (print "image." $key) true }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "unknown values: %s; see values.yaml" (keys . | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- range .Values.maintenance }}
{{- if not (regexMatch (printf "^(%s-[0-8])?$" (include "aviary.name" $)) .) }}
{{- fail (printf "maintenance: there is no pod %s; give names such as %s-1" . (include "aviary.name" $)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root context, and the name of the template with the labels that podLabels cannot override. */}}
{{- define "aviary.podLabels" -}}
{{- $extra := omit ((first .).Values.podLabels | default dict) "app.kubernetes.io/component" }}
{{- toJson (merge (include (last .) (first .) | fromYaml) $extra) }}
{{- end }}
