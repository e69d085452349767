{{- /* Membership is kept out of the pod template, so that adding or replacing a node does not restart the others. */ -}}
{{- $cluster := .Values.cluster }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "muster.metadata" (list . "server" (include "muster.name" .)) | nindent 2 }}
data:
  mode: {{ .Values.mode }}
  restoring: {{ not (empty .Values.restore.file) | quote }}
  {{- if eq .Values.mode "cluster" }}
  {{- $bootstrapping := list }}
  {{- range untilStep 1 (int (add1 $cluster.initialMembers)) 1 }}
  {{- if eq (include "muster.nodeId" (list $ .)) (toString .) }}
  {{- $bootstrapping = append $bootstrapping . }}
  {{- end }}
  {{- end }}
  name: {{ quote $cluster.name }}
  nodes: {{ quote $cluster.nodes }}
  initialMembers: {{ quote $cluster.initialMembers }}
  bootstrappingPods: {{ join " " $bootstrapping | quote }}
  replacements: {{ toJson $cluster.replacements | quote }}
  {{- end }}
