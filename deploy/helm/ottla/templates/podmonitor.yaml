{{- if (.Values.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- merge (include "ottla.labels" . | fromYaml) (.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "ottla.labels" . | nindent 6 }}
  podMetricsEndpoints:
  - path: /metrics
    {{- if (.Values.tls).secret }}
    port: https
    scheme: https
    tlsConfig:
      {{- if .Values.tls.trustBundle }}
      ca: {configMap: {name: {{ quote .Values.tls.trustBundle }}, key: ca.crt}}
      {{- else }}
      ca: {secret: {name: {{ quote .Values.tls.secret }}, key: ca.crt}}
      {{- end }}
      serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc # Prometheus connects to a pod's address
    {{- else }}
    port: console
    {{- end }}
    {{- with .Values.podMonitor.secret }}
    basicAuth:
      username: {name: {{ quote . }}, key: username}
      password: {name: {{ quote . }}, key: password}
    {{- end }}
{{- end }}
