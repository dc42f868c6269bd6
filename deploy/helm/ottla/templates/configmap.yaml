{{- if (.Values.tls).secret }}
# How commands that run in a broker's pod connect.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  client.properties: |
    security.protocol={{ include "ottla.protocol" . }}
    ssl.truststore.location={{ include "ottla.trustStore" . }}
    {{- if (.Values.auth).secret }}
    sasl.mechanism=PLAIN
    sasl.jaas.config={{ include "ottla.plainLogin" . }} username="admin" password={{ include "ottla.password" "admin" }};
    {{- end }}
{{- end }}
