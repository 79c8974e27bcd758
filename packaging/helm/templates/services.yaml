apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgherd.name" . }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "pgherd.selector" . | nindent 4 }}
  ports: [{name: postgres, port: {{ int .Values.service.port }}, targetPort: postgres}]
---
# The replicas find each other here to forward cancel requests. A Pod that is stopping still has
# sessions, so addresses that are not ready are included.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgherd.name" . }}-peers
  labels: {{- include "pgherd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "pgherd.selector" . | nindent 4 }}
  ports: [{name: postgres, port: 9999}]
{{- with .Values.nodes.selector }}
---
# pgherd finds the PostgreSQL instances here. It checks their health itself, so addresses that are not
# ready are included.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgherd.name" $ }}-nodes
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- range $label, $value := . }}
    {{ quote $label }}: {{ include "pgherd.text" $value | quote }}
    {{- end }}
  ports: [{name: postgres, port: {{ int $.Values.nodes.port }}}]
{{- end }}
