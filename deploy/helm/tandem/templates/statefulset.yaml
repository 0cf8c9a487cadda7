{{- $name := include "tandem.name" . }}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- if and (gt $running 1) (eq (int .Values.replicas) 1) }}
{{- fail (printf "replicas: one node of these %d has no Raft quorum. Keep two, or move the data to a new release by backup and restore" $running) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "tandem.selector" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ int .Values.replicas }}
  # No pod is ready before a quorum runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tandem.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "tandem.selector" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ merge (dict "checksum/properties" (include "tandem.properties" . | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "tandem.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 40 }}
      {{- $term := dict "topologyKey" .Values.topologyKey "labelSelector" (dict "matchLabels" (include "tandem.selector" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      containers:
        - name: tandem
          {{- include "tandem.container" . | nindent 10 }}
          env:
            - {name: BASE_DIR, value: /home/nacos}
            - {name: MODE, value: cluster}
            # A pod keeps its name, and so its vote, when its address changes.
            - {name: PREFER_HOST_MODE, value: hostname}
            {{- range $variable, $key := dict "NACOS_AUTH_IDENTITY_VALUE" "identity" "NACOS_AUTH_TOKEN" "token-key" "TANDEM_AUTH_PASSWORD" "admin-password" }}
            - {name: {{ $variable }}, valueFrom: {secretKeyRef: {name: {{ include "tandem.secret" $ }}, key: {{ $key }}}}}
            {{- end }}
            {{- if hasPrefix "3." (toString .Values.compat) }}
            - {name: NACOS_AUTH_ADMIN_ENABLE, value: {{ quote .Values.auth.enabled }}}
            {{- end }}
            {{- with .Values.database.existingSecret }}
            - {name: SPRING_DATASOURCE_PLATFORM, value: {{ $.Values.database.platform }}}
            {{- $secret := . }}
            {{- range $variable, $key := dict "DB_URL_0" "url" "DB_USER" "user" "DB_PASSWORD" "password" }}
            - {name: {{ $variable }}, valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ $key }}}}}
            {{- end }}
            {{- end }}
            {{- range .Values.env }}
            {{- if and (hasPrefix "SERVER_SSL_" .name) (ne (toString .value) "false") }}
            {{- include "tandem.refuseTls" (print "env: " .name) }}
            {{- end }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8848}
            - {name: grpc, containerPort: 9848}
            - {name: raft, containerPort: 7848}
            - {name: console, containerPort: 8080}
          readinessProbe:
            # A database that all pods have lost must not take them all out of the service.
            httpGet: {path: "/nacos/v1/console/health/readiness?exclude=database", port: http}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /nacos/v1/console/health/liveness, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /home/nacos/data}
            - {name: conf, mountPath: /home/nacos/conf, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if include "tandem.peerTls" . }}
            - {name: peer-tls, mountPath: /etc/peer-tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: conf, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- if include "tandem.peerTls" . }}
        - {name: peer-tls, secret: {secretName: {{ .Values.peerTls.existingSecret | default (printf "%s-peer-tls" $name) | quote }}}}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tandem.selector" . | nindent 6 }}
