{{- $name := include "aviary.name" . }}
{{- $claim := .Values.backup.existingClaim | default (printf "%s-backup" $name) }}
{{- if .Values.backup.enabled }}
{{- if not .Values.backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "aviary.metadata" (list . "-backup") }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  {{- include "aviary.claim" (list . .Values.backup (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim)) | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "aviary.metadata" (list . "-backup") }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ .Values.backup.suspend }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that hangs would block all later ones.
      activeDeadlineSeconds: 10800
      template:
        metadata:
          labels: {{ include "aviary.podLabels" (list . "aviary.labels") }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "aviary.pod" . | nindent 10 }}
            {{- include "aviary.secretVolumes" (list . (list (dict "key" "admin-password" "path" "admin-password"))) | nindent 12 }}
            - name: backup
              persistentVolumeClaim: {claimName: {{ quote $claim }}}
          containers:
            - name: backup
              command: [aviary-pod, backup]
              env:
                - {name: AVIARY_NAME, value: {{ $name }}}
                - {name: AVIARY_SERVICE, value: {{ include "aviary.service" . }}}
                - {name: AVIARY_CLIENT_PORT, value: {{ include "aviary.clientPort" . | quote }}}
                - {name: AVIARY_BACKUP_COUNT, value: {{ quote .Values.backup.keep }}}
              {{- include "aviary.container" . | nindent 14 }}
                {{- include "aviary.secretMounts" . | nindent 16 }}
                - {name: backup, mountPath: /backup}
{{- end }}
{{- if .Values.backup.reader }}
---
apiVersion: v1
kind: Pod
{{ include "aviary.metadata" (list . "-backup-reader") }}
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  {{- include "aviary.pod" . | nindent 2 }}
    - name: backup
      persistentVolumeClaim: {claimName: {{ quote $claim }}}
  containers:
    - name: reader
      command: [sleep, infinity]
      env:
        - {name: TMPDIR, value: /scratch}
      {{- include "aviary.container" . | nindent 6 }}
        - {name: backup, mountPath: /backup, readOnly: true}
{{- end }}
