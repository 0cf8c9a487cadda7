{{- $service := .Values.service }}
{{- if and (eq $service.type "NodePort") (not $service.nodePort) }}
{{- fail "service.type NodePort needs service.nodePort, such as 30848: gRPC clients use that port + 1000" }}
{{- end }}
{{- if and (eq $service.type "ClusterIP") $service.nodePort }}
{{- fail "service.nodePort needs the service.type NodePort or LoadBalancer" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tandem.name" . }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  selector: {{- include "tandem.selector" . | nindent 4 }}
  ports:
    {{- range $name, $offset := dict "http" 0 "grpc" 1000 }}
    - name: {{ $name }}
      port: {{ add $service.port $offset }}
      targetPort: {{ $name }}
      {{- if eq $name "grpc" }}
      # A node knows a client by its connection, so a mesh must not proxy this port as HTTP/2.
      appProtocol: tcp
      {{- end }}
      {{- if $service.nodePort }}
      nodePort: {{ add $service.nodePort $offset }}
      {{- end }}
    {{- end }}
    {{- if and (hasPrefix "3." (toString .Values.compat)) (not (has (int $service.port) (list 7080 8080))) }}
    - {name: console, port: 8080, targetPort: console}
    {{- end }}
---
# The pods find each other here, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tandem.name" . }}-members
  labels: {{- include "tandem.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tandem.selector" . | nindent 4 }}
  ports: [{name: http, port: 8848}]
