{{- /* Combinations of values that cannot work, or would not protect what they seem to. */}}
{{- $tls := (.Values.tls).secret }}
{{- $auth := .Values.auth | default dict }}
{{- $external := .Values.external | default dict }}
{{- $monitor := .Values.podMonitor | default dict }}
{{- $brokers := include "ottla.maxBrokers" . | int }}
{{- if and $auth.secret (not $tls) }}
{{- fail "auth.secret needs tls.secret: passwords would travel in clear text" }}
{{- else if and $auth.superUsers (not $auth.secret) }}
{{- fail "auth.superUsers needs auth.secret: without it nobody is authenticated, and everybody may do everything" }}
{{- else if and $external.tlsSecret (not $tls) }}
{{- fail "external.tlsSecret needs tls.secret: without it no listener uses TLS" }}
{{- else if and (.Values.tls).trustBundle (not $tls) }}
{{- fail "tls.trustBundle needs tls.secret: without it no listener uses TLS" }}
{{- else if and $external.host $external.hosts }}
{{- fail "external.host and external.hosts are both set: remove one" }}
{{- else if and $external.hosts (lt (len $external.hosts) $brokers) }}
{{- fail (printf "external.hosts has %d hosts, and there can be %d brokers: name one for each" (len $external.hosts) $brokers) }}
{{- else if and (eq (toString $external.type) "LoadBalancer") (not $external.hosts) (not (contains "$(ORDINAL)" (toString $external.host))) }}
{{- fail "each broker's load balancer needs a host of its own: set external.host to a name with $(ORDINAL), such as kafka-$(ORDINAL).example.com, or list them in external.hosts" }}
{{- else if and (.Values.console).host (not $auth.secret) }}
{{- fail "console.host needs auth.secret: without it everybody who reaches the Ingress sees the cluster" }}
{{- else if and (.Values.console).host (not (.Values.console).trustedProxies) }}
{{- fail "console.host needs console.trustedProxies: the addresses from which the Ingress controller connects to pods" }}
{{- else if and $monitor.enabled $auth.secret (not $monitor.secret) }}
{{- fail "with auth.secret the metrics require authentication: set podMonitor.secret to a Secret with username and password" }}
{{- end }}
