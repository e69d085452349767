{{- $name := include "muster.name" . }}
{{- $backup := .Values.backup }}
{{- if and $backup.enabled (not $backup.existingClaim) (not $backup.s3.url) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "muster.metadata" (list . "backup" (include "muster.backupClaim" .)) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "muster.claimSpec" $backup.storage | nindent 2 }}
{{- end }}
{{- if and $backup.enabled (not .Values.restore.file) }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "muster.metadata" (list . "backup" (printf "%s-backup" $name)) | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A retry after a partial backup would only write another, and each counts towards `keep`.
      podFailurePolicy:
        rules:
          - action: FailJob
            onExitCodes: {containerName: backup, operator: In, values: [10]}
      # Nodes end a call after four hours.
      activeDeadlineSeconds: 14400
      template:
        metadata:
          labels: {{- include "muster.labels" (list . "backup") | nindent 12 }}
        spec:
          {{- include "muster.pod" (list . .Values.jobs) | nindent 10 }}
          {{- include "muster.backupPod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "muster.container" (list . .Values.jobs) | nindent 14 }}
              {{- if $backup.s3.url }}
              args:
                - backup
                - {{ printf "%s/" (trimSuffix "/" $backup.s3.url) | quote }}
                - --keep={{ $backup.keep }}
                {{- if $backup.keySecret }}
                - --key-file=/etc/muster/backup/key
                {{- end }}
              {{- else }}
              command:
                - /bin/sh
                - -c
                - | {{- .Files.Get "files/backup.sh" | nindent 18 }}
                - backup
              {{- if $backup.keySecret }}
              args: [--key-file=/etc/muster/backup/key]
              {{- end }}
              {{- end }}
              env:
                {{- include "muster.clientEnv" . | nindent 16 }}
                {{- if $backup.s3.url }}
                {{- include "muster.s3Env" . | nindent 16 }}
                {{- else }}
                - {name: PREFIX, value: {{ quote $name }}}
                - {name: KEEP, value: {{ quote $backup.keep }}}
                {{- end }}
                {{- include "muster.jobEnv" . | nindent 16 }}
              volumeMounts:
                {{- include "muster.clientMount" . | nindent 16 }}
                {{- include "muster.backupMounts" (list . false) | nindent 16 }}
          volumes:
            {{- include "muster.clientVolume" . | nindent 12 }}
            {{- include "muster.backupVolumes" . | nindent 12 }}
{{- end }}
