{{- define "muster.bindBackups" -}}
template:
  metadata:
    labels: {{- include "muster.labels" (list . "bind") | nindent 6 }}
  spec:
    {{- include "muster.pod" (list . .Values.jobs) | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: bind
        {{- include "muster.container" (list . .Values.jobs) | nindent 8 }}
        command: [/bin/ls, /backups]
        volumeMounts: [{name: backups, mountPath: /backups}]
    volumes:
      - {name: backups, persistentVolumeClaim: {claimName: {{ include "muster.backupClaim" . | quote }}}}
{{- end }}

{{- $name := include "muster.name" . }}
{{- $backup := .Values.backup }}
{{- $makesClaim := not (or $backup.existingClaim $backup.s3.url) }}
{{- $isEnabled := $backup.enabled }}
{{- $isAuto := eq (toString $isEnabled) "auto" }}
{{- $claim := dict }}
{{- if and $isEnabled $makesClaim }}
{{- $claim = lookup "v1" "PersistentVolumeClaim" .Release.Namespace (include "muster.backupClaim" .) }}
{{- end }}
{{- if $isAuto }}
{{- /* A claim or bucket of the user's may be named only for a restore, and backups would prune it. */}}
{{- $isNew := not (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
{{- $isEnabled = and (eq .Values.mode "single") $makesClaim (or $isNew $claim) }}
{{- end }}
{{- if and $isEnabled $makesClaim }}
{{- /* A claim's class cannot change. */}}
{{- $class := dig "spec" "storageClassName" (ternary .Values.server.storage.className "" $isAuto) $claim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "muster.metadata" (list . "backup" (include "muster.backupClaim" .)) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "muster.claimSpec" (dict "size" $backup.storage.size "className" ($backup.storage.className | default $class)) | nindent 2 }}
{{- if ne (dig "status" "phase" "" $claim) "Bound" }}
{{- $template := include "muster.bindBackups" . }}
---
# Many classes bind a claim only for its first pod. Without this one, `helm --wait` would wait for the first backup.
apiVersion: batch/v1
kind: Job
metadata: {{- include "muster.metadata" (list . "bind" (printf "%s-bind-%s" $name (sha256sum $template | trunc 8))) | nindent 2 }}
spec: {{- $template | nindent 2 }}
{{- end }}
{{- end }}
{{- if and $isEnabled (not .Values.restore.file) }}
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
