{{- define "muster.rebalance" -}}
{{- $hosts := list }}
{{- range untilStep 1 (int (add1 .Values.cluster.nodes)) 1 }}
{{- $hosts = append $hosts (printf "%s-%d.%s" (include "muster.name" $) . (include "muster.peerDomain" $)) }}
{{- end -}}
template:
  metadata:
    labels: {{- include "muster.labels" (list . "rebalance") | nindent 6 }}
  spec:
    {{- include "muster.pod" (list . .Values.jobs) | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: rebalance
        {{- include "muster.container" (list . .Values.jobs) | nindent 8 }}
        command:
          - /bin/sh
          - -c
          - | {{- .Files.Get "files/rebalance.sh" | nindent 12 }}
        env:
          {{- include "muster.clientEnv" . | nindent 10 }}
          - {name: HOSTS, value: {{ join " " $hosts | quote }}}
          {{- include "muster.jobEnv" . | nindent 10 }}
        volumeMounts: {{- include "muster.clientMount" . | nindent 10 }}
    volumes: {{- include "muster.clientVolume" . | nindent 6 }}
{{- end }}

{{- $cluster := .Values.cluster }}
{{- /* Three initial members already hold every replica. */}}
{{- $needed := or (gt (int $cluster.nodes) 3) (lt (int $cluster.initialMembers) 3) $cluster.replacements }}
{{- if and (eq .Values.mode "cluster") $cluster.rebalance $needed (not .Values.restore.file) }}
{{- /* Not a hook, which `helm --wait` would start only after every node is ready. A changed Job needs a new name. */}}
{{- $template := include "muster.rebalance" . }}
{{- $name := printf "%s-rebalance-%s" (include "muster.name" .) (sha256sum $template | trunc 8) }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "muster.metadata" (list . "rebalance" $name) | nindent 2 }}
spec:
  activeDeadlineSeconds: 14400
  {{- $template | nindent 2 }}
{{- end }}
