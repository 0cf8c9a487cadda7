{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "tandem.name" . }}
  labels: {{ merge (include "tandem.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  # The headless service, which also has the pods that are not ready.
  selector:
    matchLabels: {{- include "tandem.selector" . | nindent 6 }}
  endpoints: [{port: http, path: /nacos/actuator/prometheus, interval: {{ quote .Values.serviceMonitor.interval }}}]
{{- end }}
