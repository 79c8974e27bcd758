{{/* The name of all objects. It leaves room for the suffixes of the headless Services. */}}
{{- define "pgherd.name" -}}
{{- $name := ternary .Release.Name (printf "%s-pgherd" .Release.Name) (contains "pgherd" .Release.Name) -}}
{{- $name | replace "." "-" | trunc 57 | trimSuffix "-" -}}
{{- end }}

{{- define "pgherd.selector" -}}
app.kubernetes.io/name: pgherd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "pgherd.labels" -}}
{{ include "pgherd.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* A value as text. Helm reads every number in a file as a float, and would print 20261231 as 2.0261231e+07. */}}
{{- define "pgherd.text" -}}
{{- if kindIs "float64" . }}{{ int64 . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end }}
{{- end }}

{{/* What follows the name of a Service in DNS. The final dot avoids the search list. */}}
{{- define "pgherd.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}.
{{- end }}

{{/* It is not empty if the monitor role's password comes from monitor.existingSecret. */}}
{{- define "pgherd.usesMonitorSecret" -}}
{{- if empty (pick (.Values.config.monitor | default dict) "password" "password_file" "password_command") }}true{{ end }}
{{- end }}

{{- define "pgherd.serviceAccount" -}}
{{- coalesce .Values.serviceAccount.name .Values.serviceAccountName (ternary (include "pgherd.name" .) "" .Values.serviceAccount.create) | default "" }}
{{- end }}

{{/* The keys of pgherd.yaml that the chart sets. */}}
{{- define "pgherd.baseConfig" -}}
{{- $name := include "pgherd.name" . -}}
listen: [":9999"]
http: {listen: ":9187"}
peers: ["{{ $name }}-peers.{{ include "pgherd.domain" . }}:9999"]
failover: {by: others}
{{- if not .Values.config.nodes }}
{{- if eq (empty .Values.nodes.selector) (empty .Values.nodes.dns) }}
{{- fail "set either nodes.selector, the labels of the PostgreSQL Pods, or nodes.dns" }}
{{- end }}
nodes:
  dns: {{ .Values.nodes.dns | default (printf "%s-nodes.%s" $name (include "pgherd.domain" .)) | quote }}
  port: {{ int .Values.nodes.port }}
  {{- with .Values.tls.server.serverName }}
  tls_server_name: {{ quote . }}
  {{- end }}
{{- end }}
monitor:
  user: {{ quote .Values.monitor.user }}
  {{- if include "pgherd.usesMonitorSecret" . }}
  password_file: /etc/pgherd/monitor/password
  {{- end }}
auth:
  {{- if .Values.users.existingSecret }}
  users_file: /etc/pgherd/users/users.txt
  {{- end }}
  {{- if and .Values.users.lookup (ne (dig "auth" "type" "" .Values.config) "passthrough") }}
  type: md5 # This admits the roles that have MD5 passwords. All others still use SCRAM.
  query_user: {{ dig "monitor" "user" .Values.monitor.user .Values.config | quote }}
  {{- if .Values.users.passwordSecrets }}
  passwords_dir: /etc/pgherd/passwords
  {{- end }}
  {{- end }}
tls:
  {{- if .Values.tls.client.existingSecret }}
  client:
    sslmode: {{ quote .Values.tls.client.sslmode }}
    cert_file: /etc/pgherd/client-tls/tls.crt
    key_file: /etc/pgherd/client-tls/tls.key
  {{- end }}
  server:
    sslmode: {{ quote .Values.tls.server.sslmode }}
    {{- if .Values.tls.server.existingSecret }}
    ca_file: /etc/pgherd/server-tls/ca.crt
    {{- end }}
{{- end }}

{{- define "pgherd.config" -}}
{{- if or (hasKey .Values.config "listen") (dig "http" "listen" "" .Values.config) }}
{{- fail "config.listen and config.http.listen cannot be set, because the Services and probes use these ports; set service.port instead" }}
{{- end }}
{{- if or (ne (dig "failover" "by" "others" .Values.config) "others") (hasKey .Values.config "fleet") }}
{{- fail "this chart runs pgherd with failover.by: others and without lasting state; see docs/kubernetes.md for a pgherd that manages failover" }}
{{- end }}
{{- $config := mergeOverwrite (include "pgherd.baseConfig" . | fromYaml) (deepCopy .Values.config) }}
{{- $auth := $config.auth | default dict }}
{{- $asksForPassword := and (has $auth.type (list "passthrough" "password")) (not $auth.allow_plain_password) }}
{{- if and $asksForPassword (eq (dig "tls" "client" "sslmode" "disable" $config) "disable") }}
{{- fail (printf "config.auth.type: %s would refuse every client without TLS; set tls.client.existingSecret, or config.auth.allow_plain_password if the network is encrypted" $auth.type) }}
{{- end }}
{{- toYaml $config }}
{{- end }}
