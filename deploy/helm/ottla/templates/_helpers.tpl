{{- /* Templates write (.Values.tls).secret, with parentheses: after helm upgrade --reuse-values, the
       values that the release's earlier chart lacked have no defaults. */ -}}

{{- define "ottla.labels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* The name of the brokers' listener on port 9092, which clients and other brokers use. */ -}}
{{- define "ottla.listener" -}}
{{ if (.Values.tls).secret }}INTERNAL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- /* The security protocol of all listeners. */ -}}
{{- define "ottla.protocol" -}}
{{ if (.Values.auth).secret }}SASL_SSL{{ else if (.Values.tls).secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- /* The largest number of brokers that there can be. */ -}}
{{- define "ottla.maxBrokers" -}}
{{ if .Values.autoscale.by }}{{ max .Values.autoscale.max .Values.brokers.count }}{{ else }}{{ .Values.brokers.count }}{{ end }}
{{- end }}

{{- /* The node port of the external bootstrap Service. Those of the brokers follow it. */ -}}
{{- define "ottla.nodePort" -}}
{{ .Values.external.nodePort | default 30100 | int }}
{{- end }}

{{- /* A JAAS module for SASL/PLAIN, without its options. */ -}}
{{- define "ottla.plainLogin" -}}
org.apache.kafka.common.security.plain.PlainLoginModule required
{{- end }}

{{- /* A reference to the password of a user, admin or node. ottla resolves it, so no manifest has it. */ -}}
{{- define "ottla.password" -}}
"${dir:/etc/ottla/auth:{{ . }}-password}"
{{- end }}

{{- /* The file with the CAs that nodes and commands in their pods trust. */ -}}
{{- define "ottla.trustStore" -}}
/etc/ottla/{{ if (.Values.tls).trustBundle }}trust{{ else }}tls{{ end }}/ca.crt
{{- end }}
