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

{{- /* Not empty if a listener authenticates its clients, by SASL or by certificates. It takes root, and
       listener: its name in lower case. */ -}}
{{- define "ottla.authenticates" -}}
{{- $values := .root.Values }}
{{- $config := $values.config | default dict }}
{{- $certificates := get $config (printf "listener.name.%s.ssl.client.auth" .listener) | default (get $config "ssl.client.auth") }}
{{- if or ($values.auth).secret (and ($values.tls).secret (eq (toString $certificates) "required")) }}true{{ end }}
{{- end }}

{{- /* The largest number of brokers that there can be. */ -}}
{{- define "ottla.maxBrokers" -}}
{{ if .Values.autoscale.by }}{{ max .Values.autoscale.max .Values.brokers.count }}{{ else }}{{ .Values.brokers.count }}{{ end }}
{{- end }}

{{- /* The node port of the external bootstrap Service. Those of the brokers follow it. */ -}}
{{- define "ottla.nodePort" -}}
{{ .Values.external.nodePort | default 30100 | int }}
{{- end }}

{{- /* helm upgrade --reuse-values from an earlier chart lacks this value, and 0 is a valid one. */ -}}
{{- define "ottla.dnsCacheSeconds" -}}
{{ hasKey .Values "dnsCacheSeconds" | ternary .Values.dnsCacheSeconds 30 | int }}
{{- end }}

{{- /* The port at which clients reach the Gateway. */ -}}
{{- define "ottla.gatewayPort" -}}
{{ .Values.external.gatewayPort | default 443 | int }}
{{- end }}

{{- /* The host of a TLSRoute. It takes root, and name: a broker's ordinal, or bootstrap. */ -}}
{{- define "ottla.routeHost" -}}
{{- $external := .root.Values.external }}
{{- if and (eq .name "bootstrap") $external.bootstrapHost }}{{ $external.bootstrapHost }}
{{- else if $external.host }}{{ replace "$(ORDINAL)" .name $external.host }}
{{- else }}{{ range $ordinal, $host := $external.hosts }}{{ if eq (toString $ordinal) $.name }}{{ $host }}{{ end }}{{ end }}
{{- end }}
{{- end }}

{{- /* The bytes of a quantity, such as 1.5Gi. Kubernetes stores that as 1536Mi, and 1.2Gi with the
       suffix m, so the texts of equal quantities can differ. */ -}}
{{- define "ottla.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 }}
{{- $binary := 1 }}
{{- range list "Ki" "Mi" "Gi" "Ti" "Pi" "Ei" }}
{{- $binary = mul $binary 1024 }}
{{- $_ := set $units . $binary }}
{{- end }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- mulf $number (get $units (trimPrefix $number .)) | printf "%.0f" }}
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
