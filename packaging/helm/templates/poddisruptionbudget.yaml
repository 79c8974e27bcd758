{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pgherd.name" . }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ include "pgherd.text" .Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "pgherd.selector" . | nindent 6 }}
{{- end }}
