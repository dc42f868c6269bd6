{{- /* ottla.externalService takes root; name: a broker's ordinal, or bootstrap; and offset, by which its
       node port follows external.nodePort. */ -}}
{{- define "ottla.externalService" }}
{{- $external := .root.Values.external }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .root.Release.Name }}-external-{{ .name }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
  {{- with $external.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "$(ORDINAL)" $.name $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ eq $external.type "TLSRoute" | ternary "ClusterIP" $external.type }}
  selector:
    {{- include "ottla.roleLabels" (dict "root" .root "role" "broker") | nindent 4 }}
  {{- if ne .name "bootstrap" }}
    statefulset.kubernetes.io/pod-name: {{ .root.Release.Name }}-broker-{{ .name }}
  publishNotReadyAddresses: true # a broker can lead partitions before all its replicas are in sync
  {{- end }}
  ports:
  - name: external
    port: 9094
    targetPort: external
    {{- if eq $external.type "NodePort" }}
    nodePort: {{ add (include "ottla.nodePort" .root) .offset }}
    {{- end }}
  {{- with $external.service }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- if eq $external.type "TLSRoute" }}
{{- include "ottla.route" . }}
{{- end }}
{{- end }}

{{- /* The TLSRoute to the Service of the same name. The Gateway chooses it by the server name (SNI) that a
       client sends, and passes TLS through to the broker. The Gateway API serves the kind as v1 from its
       release 1.5 on, and before that as v1alpha2, in its experimental channel. */ -}}
{{- define "ottla.route" }}
{{- $name := printf "%s-external-%s" .root.Release.Name .name }}
{{- $served := .root.Capabilities.APIVersions }}
{{- $old := and ($served.Has "gateway.networking.k8s.io/v1alpha2/TLSRoute") (not ($served.Has "gateway.networking.k8s.io/v1/TLSRoute")) }}
---
apiVersion: gateway.networking.k8s.io/{{ $old | ternary "v1alpha2" "v1" }}
kind: TLSRoute
metadata:
  name: {{ $name }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
spec:
  parentRefs:
  {{- toYaml .root.Values.external.parentRefs | nindent 2 }}
  hostnames: [{{ include "ottla.routeHost" . | quote }}]
  rules:
  - backendRefs:
    - {name: {{ $name }}, port: 9094}
{{- end }}

{{- if (.Values.external).type }}
{{- include "ottla.externalService" (dict "root" . "name" "bootstrap" "offset" 0) }}
{{- range include "ottla.maxBrokers" . | int | until }}
{{- include "ottla.externalService" (dict "root" $ "name" (toString .) "offset" (add1 .)) }}
{{- end }}
{{- end }}
