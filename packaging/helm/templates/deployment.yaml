apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pgherd.name" . }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
spec:
  {{- if not (kindIs "invalid" .Values.replicas) }}
  replicas: {{ int .Values.replicas }}
  {{- end }}
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "pgherd.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pgherd.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # A changed configuration replaces the Pods.
        checksum/config: {{ include "pgherd.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with include "pgherd.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ .Values.serviceAccount.automountToken }}
      enableServiceLinks: false
      # After the delay and the wait, sessions have 30 s to finish their transactions.
      terminationGracePeriodSeconds: {{ add (int .Values.stopDelaySeconds) (int .Values.waitForClientsSeconds) 40 }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "affinity" "initContainers" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "pgherd.selector" . | nindent 20 }}
      {{- end }}
      containers:
        - name: pgherd
          image: "{{ .Values.image.repository }}:{{ include "pgherd.text" .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, {{ with int .Values.waitForClientsSeconds }}--wait-for-clients={{ . }}s, {{ end }}--config, /etc/pgherd/config/pgherd.yaml]
          {{- with .Values.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: postgres, containerPort: 9999}
            - {name: http, containerPort: 9187}
          {{- $scheme := ternary "HTTP" "HTTPS" (empty (dig "http" "cert_file" "" .Values.config)) }}
          # A new Pod must reach a node once, so that a rollout with a wrong value stops.
          startupProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 300
          # /healthz takes up to 5 s, and does not depend on PostgreSQL. During a failover, the Pods must
          # stay in the Service, so that clients can connect and wait for the new primary.
          readinessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 6
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            timeoutSeconds: 6
            failureThreshold: 5
          {{- if gt (int .Values.stopDelaySeconds) 0 }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ int .Values.stopDelaySeconds }}}
          {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/pgherd}
            - {name: config, mountPath: /etc/pgherd/config, readOnly: true}
            {{- if include "pgherd.usesMonitorSecret" . }}
            - {name: monitor, mountPath: /etc/pgherd/monitor, readOnly: true}
            {{- end }}
            {{- if .Values.users.existingSecret }}
            - {name: users, mountPath: /etc/pgherd/users, readOnly: true}
            {{- end }}
            {{- range $i, $secret := .Values.users.passwordSecrets }}
            - {name: password-{{ $i }}, mountPath: {{ printf "/etc/pgherd/passwords/%s" $secret | quote }}, readOnly: true}
            {{- end }}
            {{- if .Values.tls.client.existingSecret }}
            - {name: client-tls, mountPath: /etc/pgherd/client-tls, readOnly: true}
            {{- end }}
            {{- if .Values.tls.server.existingSecret }}
            - {name: server-tls, mountPath: /etc/pgherd/server-tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - {name: state, emptyDir: {}}
        - {name: config, configMap: {name: {{ include "pgherd.name" . }}}}
        {{- if include "pgherd.usesMonitorSecret" . }}
        - name: monitor
          secret:
            secretName: {{ required "set monitor.existingSecret to the Secret with the monitor role's password" .Values.monitor.existingSecret | quote }}
            defaultMode: 288 # 0440
            items: [{key: {{ quote .Values.monitor.passwordKey }}, path: password}]
        {{- end }}
        {{- with .Values.users.existingSecret }}
        - name: users
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items: [{key: {{ quote $.Values.users.key }}, path: users.txt}]
        {{- end }}
        {{- range $i, $secret := .Values.users.passwordSecrets }}
        - name: password-{{ $i }}
          secret:
            secretName: {{ quote $secret }}
            optional: true # A user that is removed must not keep the Pods from starting.
            defaultMode: 288
            items: [{key: username, path: username}, {key: password, path: password}]
        {{- end }}
        {{- with .Values.tls.client.existingSecret }}
        - name: client-tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        {{- end }}
        {{- with .Values.tls.server.existingSecret }}
        - name: server-tls
          secret:
            secretName: {{ quote . }}
            # The Secret may also hold the authority's private key, which must not be mounted.
            items: [{key: {{ quote $.Values.tls.server.caKey }}, path: ca.crt}]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
