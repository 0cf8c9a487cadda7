{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "tandem.name" .) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: {{- include "tandem.labels" . | nindent 12 }}
        spec:
          {{- include "tandem.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - {{ include "tandem.backup" (dict "root" . "keep" (ternary 65535 (default 7 .Values.backup.keep) .Values.backup.keepAll)) | nindent 14 | trim }}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: {{ .Values.backup.existingClaim | default $name | quote }}}}
{{- if not .Values.backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.persistence.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ .Values.backup.size }}}}
---
# Most storage classes bind a claim only for a pod, and `helm install --wait` waits for that.
{{- $pod := include "tandem.binder" (dict "root" . "claim" $name) }}
apiVersion: batch/v1
kind: Job
metadata:
  # The pod of a job cannot change, so another pod gets another name.
  name: {{ $name }}-{{ sha256sum $pod | trunc 8 }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
