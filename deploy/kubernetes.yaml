---
# Source: ottla/templates/brokers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla-broker
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: ottla
      app.kubernetes.io/component: broker

---
# Source: ottla/templates/controllers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla-controller
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: ottla
      app.kubernetes.io/component: controller

---
# Source: ottla/templates/services.yaml
# The DNS name of each node. It must resolve before the node is ready, or no node could become ready.
apiVersion: v1
kind: Service
metadata:
  name: ottla-nodes
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
  ports:
  - {name: console, port: 9644}

---
# Source: ottla/templates/services.yaml
# The bootstrap address for clients.
apiVersion: v1
kind: Service
metadata:
  name: ottla
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
spec:
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
    app.kubernetes.io/component: broker
  ports:
  - {name: plaintext, port: 9092, targetPort: plaintext}
  - {name: console, port: 9644, targetPort: console}

---
# Source: ottla/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-broker
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
    app.kubernetes.io/component: broker
spec:
  serviceName: ottla-nodes
  replicas: 3
  podManagementPolicy: Parallel # a new cluster forms only when all its controllers are running
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: ottla
      app.kubernetes.io/component: broker
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: ottla
        app.kubernetes.io/component: broker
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
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: ottla
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/component: broker
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: ottla
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/component: broker
      containers:
      - name: ottla
        image: "ottla:0.10.0"
        args:
        - serve
        - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
        - --set=process.roles=broker
        - --set=node.id=$(ORDINAL)
        - --set=controller.quorum.voters=1000@ottla-controller-0.ottla-nodes.$(NAMESPACE).svc:9093,1001@ottla-controller-1.ottla-nodes.$(NAMESPACE).svc:9093,1002@ottla-controller-2.ottla-nodes.$(NAMESPACE).svc:9093
        - --set=controller.listener.names=CONTROLLER
        - --set=listeners=PLAINTEXT://:9092
        - --set=advertised.listeners=PLAINTEXT://$(POD).ottla-nodes.$(NAMESPACE).svc:9092
        - --set=ottla.console.listener=:9644
        - --set=log.dirs=/data/log
        - --set=default.replication.factor=3
        - --set=min.insync.replicas=2
        - --set=broker.rack=$(ZONE)
        - --set=replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: ORDINAL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
        - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
        ports:
        - {name: plaintext, containerPort: 9092}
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
          limits:
            memory: 2Gi
          requests:
            cpu: "1"
            memory: 2Gi
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 100Gi}}

---
# Source: ottla/templates/controllers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-controller
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
    app.kubernetes.io/component: controller
spec:
  serviceName: ottla-nodes
  replicas: 3
  podManagementPolicy: Parallel # a new cluster forms only when all its controllers are running
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: ottla
      app.kubernetes.io/component: controller
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: ottla
        app.kubernetes.io/component: controller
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
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: ottla
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/component: controller
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: ottla
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/component: controller
      containers:
      - name: ottla
        image: "ottla:0.10.0"
        args:
        - serve
        - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
        - --set=process.roles=controller
        - --set=node.id=100$(ORDINAL)
        - --set=controller.quorum.voters=1000@ottla-controller-0.ottla-nodes.$(NAMESPACE).svc:9093,1001@ottla-controller-1.ottla-nodes.$(NAMESPACE).svc:9093,1002@ottla-controller-2.ottla-nodes.$(NAMESPACE).svc:9093
        - --set=controller.listener.names=CONTROLLER
        - --set=listeners=CONTROLLER://:9093
        - --set=advertised.listeners=CONTROLLER://$(POD).ottla-nodes.$(NAMESPACE).svc:9093
        - --set=ottla.console.listener=:9644
        - --set=log.dirs=/data/log
        - --set=default.replication.factor=3
        - --set=min.insync.replicas=2
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: ORDINAL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
        - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
        ports:
        - {name: controller, containerPort: 9093}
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
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}
