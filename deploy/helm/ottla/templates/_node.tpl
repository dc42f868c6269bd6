{{- /* What both kinds of nodes share. Node ids: broker N has the id N, controller N has 1000+N. */ -}}

{{- define "ottla.labels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* ottla.statefulset takes root, role (controller or broker), id (the node.id), listener, port,
       replicas, resources, storage, and settings: a list of key=value. */ -}}
{{- define "ottla.statefulset" -}}
{{- $release := .root.Release.Name }}
{{- $values := .root.Values }}
{{- $voters := list }}
{{- range until 3 }}
{{- $voters = append $voters (printf "100%d@%s-controller-%d.%s-nodes.$(NAMESPACE).svc:9093" . $release . $release) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $release }}-{{ .role }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .role }}
spec:
  serviceName: {{ $release }}-nodes
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel # a new cluster forms only when all its controllers are running
  selector:
    matchLabels:
      {{- include "ottla.labels" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .role }}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  template:
    metadata:
      labels:
        {{- include "ottla.labels" .root | nindent 8 }}
        app.kubernetes.io/component: {{ .role }}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9644"}
    spec:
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
            {{- include "ottla.labels" $.root | nindent 12 }}
            app.kubernetes.io/component: {{ $.role }}
      {{- end }}
      containers:
      - name: ottla
        image: {{ $values.image | quote }}
        args:
        - serve
        {{- if $values.formatNew }}
        - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
        {{- end }}
        - --set=process.roles={{ .role }}
        - --set=node.id={{ .id }}
        - --set=controller.quorum.voters={{ join "," $voters }}
        - --set=controller.listener.names=CONTROLLER
        - --set=listeners={{ .listener }}://{{ $values.listen }}:{{ .port }}
        - --set=advertised.listeners={{ .listener }}://$(POD).{{ $release }}-nodes.$(NAMESPACE).svc:{{ .port }}
        - --set=ottla.console.listener={{ $values.listen }}:9644
        - --set=log.dirs=/data/log
        - --set=default.replication.factor=3
        - --set=min.insync.replicas=2
        {{- range .settings }}
        - --set={{ . }}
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
        ports:
        - {name: {{ .listener | lower }}, containerPort: {{ .port }}}
        - {name: console, containerPort: 9644}
        readinessProbe:
          httpGet: {path: /readyz, port: console}
          periodSeconds: 2
        livenessProbe: # it succeeds while a node starts, however long that takes
          httpGet: {path: /livez, port: console}
          periodSeconds: 5
          timeoutSeconds: 5
          terminationGracePeriodSeconds: 10 # a hung node cannot do a controlled shutdown
        resources:
          {{- toYaml .resources | nindent 10 }}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts: [{name: data, mountPath: /data}]
      {{- with $values.pod }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $values.storageClass }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ .storage }}}}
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
      {{- include "ottla.labels" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .role }}
{{- end }}
