apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tandem.name" . }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
data:
  application.properties: |
    {{- include "tandem.properties" . | nindent 4 }}
  # A file of its own, so that scaling restarts no pod.
  custom.properties: |
    tandem.cluster.size={{ max 1 .Values.replicas }}
{{- if not .Values.auth.existingSecret }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace (include "tandem.name" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "tandem.name" . }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
  # The claims outlast the release, and their users need this password.
  annotations: {helm.sh/resource-policy: keep}
data:
  identity: {{ get $kept "identity" | default (randAlphaNum 40 | b64enc) }}
  token-key: {{ get $kept "token-key" | default (randBytes 32 | b64enc) }}
  admin-password: {{ get $kept "admin-password" | default (randAlphaNum 24 | b64enc) }}
{{- end }}
