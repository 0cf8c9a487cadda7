{{/* Short enough for the longest suffix, in the names of a CronJob and of a StatefulSet's revision. */}}
{{- define "tandem.name" -}}
{{- ternary .Release.Name (printf "%s-tandem" .Release.Name) (contains "tandem" .Release.Name) | trunc 44 | trimSuffix "-" -}}
{{- end -}}

{{- define "tandem.labels" -}}
app.kubernetes.io/name: tandem
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "tandem.selector" -}}
{{ include "tandem.labels" . }}
app.kubernetes.io/component: server
{{- end -}}

{{- define "tandem.secret" -}}
{{ .Values.auth.existingSecret | default (include "tandem.name" .) | quote }}
{{- end -}}

{{/* The application.properties of the running release; empty for a new one. */}}
{{- define "tandem.runningProperties" -}}
{{- dig "data" "application.properties" "" (lookup "v1" "ConfigMap" .Release.Namespace (include "tandem.name" .)) -}}
{{- end -}}

{{/* The mode of TLS between members; empty if it is off. `--reuse-values` of an earlier chart leaves `peerTls` unset. */}}
{{- define "tandem.peerTls" -}}
{{- $mode := dig "mode" "" (.Values.peerTls | default dict) -}}
{{- if not $mode -}}
{{- $running := include "tandem.runningProperties" . -}}
{{- $stated := regexFind "tandem.peer.tls.mode=[a-z]+" $running | trimPrefix "tandem.peer.tls.mode=" -}}
{{- $mode = ternary "required" (default "off" $stated) (empty $running) -}}
{{- end -}}
{{- ternary "" $mode (eq $mode "off") -}}
{{- end -}}

{{/* What every pod has: the security level `restricted`, and no variables of services, which look like settings. */}}
{{- define "tandem.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ merge (dict) (.Values.podSecurityContext | default dict) (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") "fsGroupChangePolicy" "OnRootMismatch") | toJson }}
{{- end -}}

{{- define "tandem.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end -}}

{{/* A container that logs in through the service and writes a backup into the volume `backups`, which keeps `keep` of them. */}}
{{- define "tandem.backup" -}}
name: backup
{{ include "tandem.container" .root }}
args: [backup, /backups, --keep, {{ int .keep | quote }}, --home, /backups, --user, nacos,
  --from, "http://{{ include "tandem.name" .root }}:{{ .root.Values.service.port }}"]
env:
  - {name: TMPDIR, value: /backups}
  - {name: NACOS_PASSWORD, valueFrom: {secretKeyRef: {name: {{ include "tandem.secret" .root }}, key: admin-password}}}
resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
volumeMounts: [{name: backups, mountPath: /backups}]
{{- end -}}

{{/* A pod that only mounts a claim. */}}
{{- define "tandem.binder" -}}
metadata:
  labels: {{- include "tandem.labels" .root | nindent 4 }}
spec:
  {{- include "tandem.pod" .root | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: bind
      {{- include "tandem.container" .root | nindent 6 }}
      args: [--version]
      resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
      volumeMounts: [{name: backups, mountPath: /backups}]
  volumes: [{name: backups, persistentVolumeClaim: {claimName: {{ quote .claim }}}}]
{{- end -}}

{{- define "tandem.refuseTls" -}}
{{- fail (print . " is not supported, because the probes, backups and scrapes of the chart use plain HTTP. End TLS at an Ingress or a load balancer") -}}
{{- end -}}

{{/* The lines of application.properties. */}}
{{- define "tandem.properties" -}}
tandem.cluster.dns={{ include "tandem.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}.
tandem.shutdown-delay-secs={{ int .Values.shutdownDelaySeconds }}
nacos.core.auth.enabled={{ .Values.auth.enabled }}
nacos.core.auth.server.identity.key=tandem-identity
management.endpoints.web.exposure.include=health,prometheus
{{- with .Values.compat }}
tandem.compat={{ . }}
{{- end }}
{{- with include "tandem.peerTls" . }}
tandem.peer.tls.mode={{ . }}
tandem.peer.tls.certificate=/etc/peer-tls/tls.crt
tandem.peer.tls.private-key=/etc/peer-tls/tls.key
tandem.peer.tls.ca=/etc/peer-tls/ca.crt
{{- end }}
{{- range $key, $value := .Values.properties }}
{{- if has $key (list "server.port" "server.servlet.context-path" "server.servlet.contextPath" "nacos.server.main.port" "nacos.server.contextPath") }}
{{- fail (printf "properties: the probes and services of the chart depend on %s; service.port sets the port for clients" $key) }}
{{- end }}
{{- if and (hasPrefix "server.ssl." (lower $key)) (ne (toString (get $.Values.properties "server.ssl.enabled")) "false") }}
{{- include "tandem.refuseTls" (print "properties: " $key) }}
{{- end }}
{{ $key }}={{ ternary (int64 $value) $value (kindIs "float64" $value) | toString | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- end -}}
