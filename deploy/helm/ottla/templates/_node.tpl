{{- /* What both kinds of nodes share. The templates here take root; role: controller or broker; and
       values: .Values.controllers or .Values.brokers. ottla.statefulset also takes replicas, and leaves
       that field out if it is nil. */ -}}

{{- define "ottla.statefulset" -}}
{{- $release := .root.Release.Name }}
{{- $values := .root.Values }}
{{- $pod := $values.pod | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $release }}-{{ .role }}
  labels:
    {{- include "ottla.roleLabels" . | nindent 4 }}
spec:
  serviceName: {{ $release }}-nodes
  {{- if not (kindIs "invalid" .replicas) }}
  replicas: {{ .replicas }}
  {{- end }}
  podManagementPolicy: Parallel # a new cluster forms only when all its controllers are running
  selector:
    matchLabels:
      {{- include "ottla.roleLabels" . | nindent 6 }}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.roleLabels" . | fromYaml) ($values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- $scrape := empty ($values.auth).secret | ternary (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9644") (dict) }}
      {{- with merge (dict) ($values.podAnnotations | default dict) $scrape }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- $spec := include "ottla.podDefaults" . | fromYaml }}
      {{- range $field, $value := omit $pod "containers" "volumes" }}
      {{- $_ := set $spec $field $value }}
      {{- end }}
      {{- toYaml $spec | nindent 6 }}
      containers:
      {{- include "ottla.container" . | nindent 6 }}
      {{- with $pod.containers }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with concat (include "ottla.volumes" . | fromYamlArray) ($values.volumes | default list) ($pod.volumes | default list) }}
      volumes:
      {{- toYaml . | nindent 6 }}
      {{- end }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $values.storageClass }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ .values.storage }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $release }}-{{ .role }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ottla.roleLabels" . | nindent 6 }}
{{- end }}

{{- define "ottla.roleLabels" -}}
{{ include "ottla.labels" .root }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{- /* The fields of a pod's spec that .Values.pod can replace. */ -}}
{{- define "ottla.podDefaults" -}}
{{- if (.root.Values.serviceAccount).annotations }}
serviceAccountName: {{ .root.Release.Name }}
{{- end }}
automountServiceAccountToken: false
enableServiceLinks: false # they would set OTTLA_ variables, which are settings
terminationGracePeriodSeconds: 120 # time for the controlled shutdown, which transfers leadership
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
topologySpreadConstraints:
{{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
- maxSkew: 1
  topologyKey: {{ . }}
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels:
      {{- include "ottla.roleLabels" $ | nindent 6 }}
{{- end }}
{{- end }}

{{- /* The chart's own volumes. ottla-NAME is mounted at /etc/ottla/NAME, as a whole: Kubernetes does not
       update a mount with a subPath when its Secret changes. */ -}}
{{- define "ottla.volumes" -}}
{{- $values := .root.Values }}
{{- with ($values.tls).secret }}
- {name: ottla-config, configMap: {name: {{ $.root.Release.Name }}-config}}
- {name: ottla-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with ($values.tls).trustBundle }}
- {name: ottla-trust, configMap: {name: {{ quote . }}}}
{{- end }}
{{- with ($values.auth).secret }}
- {name: ottla-auth, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with and (eq .role "broker") ($values.external).type $values.external.tlsSecret }}
- {name: ottla-external-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- end }}

{{- define "ottla.container" -}}
{{- $release := .root.Release.Name }}
{{- $values := .root.Values }}
{{- $broker := eq .role "broker" -}}
- name: ottla
  image: {{ $values.image | quote }}
  args:
  - serve
  {{- if $values.formatNew }}
  - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
  {{- end }}
  {{- range include "ottla.settings" . | trim | splitList "\n" }}
  - {{ printf "--set=%s" . | quote }}
  {{- end }}
  {{- range $key, $value := $values.config }}
  - {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
  {{- end }}
  env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: ORDINAL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
  - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
  {{- if and $broker ($values.external).type }}
  {{- include "ottla.externalEnv" .root | nindent 2 }}
  {{- end }}
  {{- if and $broker $values.autoscale.by }}
  - {name: CPU_REQUEST, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}}
  {{- end }}
  {{- if and $broker ($values.tls).secret }}
  # For commands that kubectl exec runs. The pod's own name works while no broker is ready.
  - {name: OTTLA_BOOTSTRAP_SERVER, value: "{{ $release }}.$(NAMESPACE).svc:9092,$(POD).{{ $release }}-nodes.$(NAMESPACE).svc:9092"}
  - {name: OTTLA_COMMAND_CONFIG, value: /etc/ottla/config/client.properties}
  {{- end }}
  {{- with $values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $values.envFrom }}
  envFrom:
  {{- toYaml . | nindent 2 }}
  {{- end }}
  ports:
  {{- if $broker }}
  - {name: {{ include "ottla.listener" .root | lower }}, containerPort: 9092}
  {{- else }}
  - {name: controller, containerPort: 9093}
  {{- end }}
  {{- if and $broker ($values.external).type }}
  - {name: external, containerPort: 9094}
  {{- end }}
  {{- if and $broker ($values.schemaRegistry).enabled }}
  - {name: schema-registry, containerPort: 8081}
  {{- end }}
  - {name: console, containerPort: 9644}
  {{- if ($values.tls).secret }}
  - {name: https, containerPort: 9645}
  {{- end }}
  readinessProbe:
    httpGet: {path: /readyz, port: console}
    # A new pod has a new address. The next pod stays until no client has the old one in its cache.
    initialDelaySeconds: {{ add (include "ottla.dnsCacheSeconds" .root) 5 }}
    periodSeconds: 2
  livenessProbe: # it succeeds while a node starts, however long that takes
    httpGet: {path: /livez, port: console}
    periodSeconds: 5
    timeoutSeconds: 5
    terminationGracePeriodSeconds: 10 # a hung node cannot do a controlled shutdown
  resources:
    {{- toYaml .values.resources | nindent 4 }}
  securityContext:
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}
  volumeMounts:
  - {name: data, mountPath: /data}
  {{- range include "ottla.volumes" . | fromYamlArray }}
  - {name: {{ .name }}, mountPath: /etc/ottla/{{ trimPrefix "ottla-" .name }}, readOnly: true}
  {{- end }}
  {{- with $values.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
