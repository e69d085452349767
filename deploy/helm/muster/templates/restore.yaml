{{- if .Values.restore.file }}
{{- $name := include "muster.name" . }}
{{- $claim := printf "data-%s-1" $name }}
# The StatefulSet's first pod uses this claim once restore.file is unset.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "muster.metadata" (list . "server" $claim) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "muster.claimSpec" .Values.server.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "muster.metadata" (list . "restore" (printf "%s-restore" $name)) | nindent 2 }}
spec:
  # A failed restore leaves a directory that has to be emptied.
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "muster.labels" (list . "restore") | nindent 8 }}
    spec:
      {{- include "muster.pod" (list . .Values.server) | nindent 6 }}
      {{- include "muster.backupPod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "muster.container" (list . .Values.server) | nindent 10 }}
          args:
            - restore
            - {{ printf "%s/%s" (trimSuffix "/" .Values.backup.s3.url | default "/backups") .Values.restore.file | quote }}
            - --data-dir=/var/lib/muster/data
            {{- if .Values.backup.keySecret }}
            - --key-file=/etc/muster/backup/key
            {{- end }}
          {{- if or .Values.backup.s3.url .Values.jobs.extraEnv }}
          env:
            {{- if .Values.backup.s3.url }}
            {{- include "muster.s3Env" . | nindent 12 }}
            {{- end }}
            {{- include "muster.jobEnv" . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/muster}
            {{- include "muster.backupMounts" (list . true) | nindent 12 }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ $claim }}}}
        {{- include "muster.backupVolumes" . | nindent 8 }}
{{- end }}
