# `helm test`: the service routes, the password works, and a node hands out all its persistent data intact.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "tandem.name" . }}-test
  labels: {{- include "tandem.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "tandem.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - {{ include "tandem.backup" (dict "root" . "keep" 1) | nindent 6 | trim }}
  volumes: [{name: backups, emptyDir: {}}]
