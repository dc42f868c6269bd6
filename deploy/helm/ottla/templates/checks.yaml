{{- /* Combinations of values that cannot work, or would not protect what they seem to. */}}
{{- $tls := (.Values.tls).secret }}
{{- $auth := .Values.auth | default dict }}
{{- $external := .Values.external | default dict }}
{{- $monitor := .Values.podMonitor | default dict }}
{{- $brokers := include "ottla.maxBrokers" . | int }}
{{- $routes := eq (toString $external.type) "TLSRoute" }}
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
{{- else if and $routes (not $tls) }}
{{- fail "external.type=TLSRoute needs tls.secret: the Gateway finds a broker by the server name in the TLS handshake" }}
{{- else if and $routes (not $external.parentRefs) }}
{{- fail "external.type=TLSRoute needs external.parentRefs: the Gateway that the routes attach to" }}
{{- else if and $routes $external.hosts (not $external.bootstrapHost) }}
{{- fail "with external.hosts, external.type=TLSRoute needs external.bootstrapHost" }}
{{- else if and (has $external.type (list "LoadBalancer" "TLSRoute")) (not $external.hosts) (not (contains "$(ORDINAL)" (toString $external.host))) }}
{{- fail "each broker's load balancer or route needs a host of its own: set external.host to a name with $(ORDINAL), such as kafka-$(ORDINAL).example.com, or list them in external.hosts" }}
{{- else if and (.Values.console).host (not $auth.secret) }}
{{- fail "console.host needs auth.secret: without it everybody who reaches the Ingress sees the cluster" }}
{{- else if and (.Values.console).host (not (.Values.console).trustedProxies) }}
{{- fail "console.host needs console.trustedProxies: the addresses from which the Ingress controller connects to pods" }}
{{- else if and $monitor.enabled $auth.secret (not $monitor.secret) }}
{{- fail "with auth.secret the metrics require authentication: set podMonitor.secret to a Secret with username and password" }}
{{- end }}

{{- /* A Gateway tells routes apart by their hosts alone, and clients send no IP address as a server name. */}}
{{- if $routes }}
{{- $hosts := list }}
{{- range until $brokers | toStrings | concat (list "bootstrap") }}
{{- $host := include "ottla.routeHost" (dict "root" $ "name" .) }}
{{- if or (not (regexMatch `^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$` $host)) (regexMatch `^[0-9.]+$` $host) }}
{{- fail (printf "the host of a TLSRoute must be a DNS name in lower case, and %q is not: change external.host, external.hosts or external.bootstrapHost" $host) }}
{{- else if has $host $hosts }}
{{- fail (printf "external.bootstrapHost is %s, which is also a broker's host: give it a name of its own" $host) }}
{{- end }}
{{- $hosts = append $hosts $host }}
{{- end }}
{{- end }}

{{- if and $external.type (not $external.allowUnauthenticated) (not (include "ottla.authenticates" (dict "root" . "listener" "external"))) }}
{{- fail "external.type needs auth.secret: without it everybody who reaches the port can read and delete everything. To accept that, set external.allowUnauthenticated=true" }}
{{- end }}
