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
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "muster.container" (list . .Values.server) | nindent 10 }}
          args:
            - restore
            - /backups/{{ .Values.restore.file }}
            - --data-dir=/var/lib/muster/data
            {{- if .Values.backup.keySecret }}
            - --key-file=/etc/muster/backup/key
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/muster}
            - {name: backups, mountPath: /backups, readOnly: true}
            {{- if .Values.backup.keySecret }}
            - {name: key, mountPath: /etc/muster/backup, readOnly: true}
            {{- end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ $claim }}}}
        - {name: backups, persistentVolumeClaim: {claimName: {{ include "muster.backupClaim" . | quote }}}}
        {{- with .Values.backup.keySecret }}
        - {name: key, secret: {secretName: {{ quote . }}}}
        {{- end }}
{{- end }}
