{{- $name := printf "%s-peer-tls" (include "tandem.name" .) }}
{{- $running := include "tandem.runningProperties" . }}
{{- $mode := include "tandem.peerTls" . }}
{{- $leaps := or (and (eq $mode "required") (not (contains "tandem.peer.tls.mode=" $running))) (and (not $mode) (contains "tandem.peer.tls.mode=required" $running)) }}
{{- if and $running $leaps (gt (int .Values.replicas) 1) }}
{{- fail "peerTls.mode: a restarted pod could not reach the others. Upgrade to optional first, and wait until all pods are ready" }}
{{- end }}
{{- if and $mode (not .Values.peerTls.existingSecret) }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
{{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
data: {{ toJson . }}
{{- else }}
{{- $ca := genCA (printf "%s-ca" $name) 3650 }}
{{- $member := genSignedCert $name nil (list $name) 3650 $ca }}
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $member.Cert }}
  tls.key: {{ b64enc $member.Key }}
{{- end }}
{{- end }}
