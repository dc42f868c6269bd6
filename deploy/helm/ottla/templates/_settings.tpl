{{- /* ottla.settings prints the settings of a node, one key=value a line. It takes root, and role:
       controller or broker. Kubernetes expands $(NAME), and ottla ${…}.
       Node ids: broker N has the id N, controller N has 1000+N. */ -}}
{{- define "ottla.settings" -}}
{{- $release := .root.Release.Name }}
{{- $values := .root.Values }}
{{- $voters := list }}
{{- range until 3 }}
{{- $voters = append $voters (printf "100%d@%s-controller-%d.%s-nodes.$(NAMESPACE).svc:9093" . $release . $release) }}
{{- end }}
process.roles={{ .role }}
controller.quorum.voters={{ join "," $voters }}
controller.listener.names=CONTROLLER
{{- include (printf "ottla.%sSettings" .role) .root }}
ottla.console.listener={{ $values.listen }}:9644
{{- if or ($values.tls).secret (and (eq .role "broker") (eq $values.autoscale.by "hpa")) }}
ottla.console.tls.listener={{ $values.listen }}:9645
{{- end }}
log.dirs=/data/log
{{- /* Below level 4 of ottla.version, both would be 1. */}}
default.replication.factor=3
min.insync.replicas=2
{{- if or ($values.tls).secret ($values.external).type }}
{{- $protocol := include "ottla.protocol" .root }}
listener.security.protocol.map=CONTROLLER:{{ $protocol }},{{ include "ottla.listener" .root }}:{{ $protocol }},EXTERNAL:{{ $protocol }}
{{- end }}
{{- if ($values.tls).secret }}
ssl.keystore.location=/etc/ottla/tls
ssl.truststore.location={{ include "ottla.trustStore" .root }}
{{- end }}
{{- if ($values.auth).secret }}
{{- include "ottla.authSettings" . }}
{{- end }}
{{- with ($values.tieredStorage).url }}
remote.log.storage.system.enable=true
ottla.remote.url={{ . }}
{{- end }}
{{- end }}

{{- define "ottla.controllerSettings" }}
node.id=100$(ORDINAL)
listeners=CONTROLLER://{{ .Values.listen }}:9093
advertised.listeners=CONTROLLER://$(POD).{{ .Release.Name }}-nodes.$(NAMESPACE).svc:9093
controller.quorum.auto.join.enable=true
{{- /* A controller's console is a client of the brokers. */}}
{{- if (.Values.tls).secret }}
inter.broker.listener.name={{ include "ottla.listener" . }}
{{- end }}
{{- if .Values.autoscale.by }}
ottla.autoscale.min.brokers={{ .Values.brokers.count }}
{{- end }}
{{- end }}

{{- define "ottla.brokerSettings" }}
{{- $listener := include "ottla.listener" . }}
{{- $external := .Values.external | default dict }}
node.id=$(ORDINAL)
{{- /* A new pod has a new address, and the old one hangs. The warm-up ends before the first readiness probe. */}}
ottla.leader.warmup.ms={{ add (include "ottla.dnsCacheSeconds" .) 2 }}000
ottla.shutdown.linger.ms=5000
listeners={{ $listener }}://{{ .Values.listen }}:9092
{{- if $external.type }},EXTERNAL://{{ .Values.listen }}:9094{{ end }}
advertised.listeners={{ $listener }}://$(POD).{{ .Release.Name }}-nodes.$(NAMESPACE).svc:9092
{{- if $external.type }},EXTERNAL://{{ include "ottla.externalAddress" . }}{{ end }}
inter.broker.listener.name={{ $listener }}
{{- if and $external.type $external.tlsSecret }}
listener.name.external.ssl.keystore.location=/etc/ottla/external-tls
{{- end }}
broker.rack=$(ZONE)
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- if (.Values.console).host }}
ottla.console.hosts={{ .Values.console.host }}
ottla.console.trusted.proxies={{ join "," .Values.console.trustedProxies }}
{{- end }}
{{- if (.Values.schemaRegistry).enabled }}
ottla.schema.registry.listener={{ .Values.listen }}:8081
{{- end }}
{{- if .Values.autoscale.by }}
ottla.cpu.request.millicores=$(CPU_REQUEST)
{{- end }}
{{- end }}

{{- /* The host:port that a broker advertises outside. All pods have one template, so what cannot be
       derived from $(ORDINAL) is looked up in the variables of ottla.externalEnv. */ -}}
{{- define "ottla.externalAddress" -}}
{{- with .Values.external }}
{{- if .hosts }}${env:EXTERNAL_HOST_$(ORDINAL)}{{ else }}{{ .host | default "$(HOST_IP)" }}{{ end }}:
{{- if eq .type "NodePort" }}${env:EXTERNAL_PORT_$(ORDINAL)}
{{- else if eq .type "TLSRoute" }}{{ include "ottla.gatewayPort" $ }}
{{- else }}9094{{ end }}
{{- end }}
{{- end }}

{{- /* These are part of the pods' template, so that a pod which has not been updated yet still finds its
       address. Ports are listed for 16 brokers at a time: a change of the list restarts all brokers. */ -}}
{{- define "ottla.externalEnv" -}}
- {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
- {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
{{- range $ordinal, $host := .Values.external.hosts }}
- {name: EXTERNAL_HOST_{{ $ordinal }}, value: {{ quote $host }}}
{{- end }}
{{- if eq .Values.external.type "NodePort" }}
{{- range div (add (include "ottla.maxBrokers" .) 15) 16 | mul 16 | int | until }}
- {name: EXTERNAL_PORT_{{ . }}, value: {{ add (include "ottla.nodePort" $) 1 . | quote }}}
{{- end }}
{{- end }}
{{- end }}

{{- /* The users admin and node authenticate with PLAIN. So the Secret stays the source of their
       passwords, and they can authenticate before the cluster has metadata. All other users are SCRAM
       users. The external listener does not accept the user node. */ -}}
{{- define "ottla.authSettings" }}
{{- $auth := .root.Values.auth }}
{{- $plain := include "ottla.plainLogin" . }}
{{- $node := include "ottla.password" "node" }}
{{- $admin := include "ottla.password" "admin" }}
{{- $nodes := printf `%s username="node" password=%s user_node=%s user_admin=%s;` $plain $node $node $admin }}
sasl.mechanism.controller.protocol=PLAIN
listener.name.controller.plain.sasl.jaas.config={{ $nodes }}
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.internal.plain.sasl.jaas.config={{ $nodes }}
{{- if eq .role "controller" }}
sasl.enabled.mechanisms=PLAIN
{{- else }}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN
{{- if (.root.Values.external).type }}
listener.name.external.plain.sasl.jaas.config={{ $plain }} user_admin={{ $admin }};
{{- end }}
{{- end }}
{{- if ne (toString $auth.acls) "false" }}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users={{ concat (list "User:node" "User:admin") ($auth.superUsers | default list) | join ";" }}
{{- end }}
{{- end }}
