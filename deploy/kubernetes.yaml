---
# Source: ottla/templates/networkpolicy.yaml
# Who may connect to the nodes. Policies add up, so one of your own can open further ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ottla
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: ottla
  policyTypes: [Ingress]
  ingress:
  # The nodes. No other pod reaches the controllers.
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: ottla
          app.kubernetes.io/instance: ottla
    ports:
    - port: 9092
    - port: 9093
  # Clients.
  - ports:
    - port: 9092
    from:
    - podSelector: {} # this namespace
  # The console and the metrics. No policy applies to the kubelet's probes.
  - ports:
    - port: 9644
    - port: 9645
    from:
    - podSelector: {} # this namespace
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
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: ottla
        app.kubernetes.io/name: ottla
      annotations:
        prometheus.io/port: "9644"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/name: ottla
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/name: ottla
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      containers:
      - name: ottla
        image: "ottla:0.13.0"
        args:
        - serve
        - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
        - "--set=process.roles=broker"
        - "--set=controller.quorum.voters=1000@ottla-controller-0.ottla-nodes.$(NAMESPACE).svc:9093,1001@ottla-controller-1.ottla-nodes.$(NAMESPACE).svc:9093,1002@ottla-controller-2.ottla-nodes.$(NAMESPACE).svc:9093"
        - "--set=controller.listener.names=CONTROLLER"
        - "--set=node.id=$(ORDINAL)"
        - "--set=ottla.leader.warmup.ms=32000"
        - "--set=ottla.shutdown.linger.ms=5000"
        - "--set=listeners=PLAINTEXT://:9092"
        - "--set=advertised.listeners=PLAINTEXT://$(POD).ottla-nodes.$(NAMESPACE).svc:9092"
        - "--set=inter.broker.listener.name=PLAINTEXT"
        - "--set=broker.rack=$(ZONE)"
        - "--set=replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"
        - "--set=ottla.console.listener=:9644"
        - "--set=log.dirs=/data/log"
        - "--set=default.replication.factor=3"
        - "--set=min.insync.replicas=2"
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
          # A new pod has a new address. The next pod stays until no client has the old one in its cache.
          initialDelaySeconds: 35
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
        volumeMounts:
        - {name: data, mountPath: /data}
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
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: ottla
        app.kubernetes.io/name: ottla
      annotations:
        prometheus.io/port: "9644"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: controller
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/name: ottla
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: controller
            app.kubernetes.io/instance: ottla
            app.kubernetes.io/name: ottla
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      containers:
      - name: ottla
        image: "ottla:0.13.0"
        args:
        - serve
        - --format-new=/data/log # without its volume a pod does not start, so an empty one is new
        - "--set=process.roles=controller"
        - "--set=controller.quorum.voters=1000@ottla-controller-0.ottla-nodes.$(NAMESPACE).svc:9093,1001@ottla-controller-1.ottla-nodes.$(NAMESPACE).svc:9093,1002@ottla-controller-2.ottla-nodes.$(NAMESPACE).svc:9093"
        - "--set=controller.listener.names=CONTROLLER"
        - "--set=node.id=100$(ORDINAL)"
        - "--set=listeners=CONTROLLER://:9093"
        - "--set=advertised.listeners=CONTROLLER://$(POD).ottla-nodes.$(NAMESPACE).svc:9093"
        - "--set=controller.quorum.auto.join.enable=true"
        - "--set=ottla.console.listener=:9644"
        - "--set=log.dirs=/data/log"
        - "--set=default.replication.factor=3"
        - "--set=min.insync.replicas=2"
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
          # A new pod has a new address. The next pod stays until no client has the old one in its cache.
          initialDelaySeconds: 35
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
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}
---
# Source: ottla/templates/policies.yaml
# Without the feature gate MaxUnavailableStatefulSet, a rolling update stops the last pod even though
# another one is down. This makes the StatefulSet controller respect the disruption budget.
# The budget of a StatefulSet that is scaled to zero allows no disruption, and does not count.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ottla.default.ottla-updates
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-wave: "-1" # before the StatefulSets
spec:
  paramKind: {apiVersion: policy/v1, kind: PodDisruptionBudget}
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: ottla
  matchConditions:
  - name: by-the-statefulset-controller
    expression: request.userInfo.username in ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
  - name: the-pod-is-ready
    expression: >-
      !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
      oldObject.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
  - expression: >-
      !oldObject.metadata.ownerReferences.exists(owner, owner.name == params.metadata.name) ||
      params.status.disruptionsAllowed > 0 ||
      has(params.status.observedGeneration) && params.status.expectedPods == 0
    message: another pod of this StatefulSet is down; this one is stopped when that one is ready again
---
# Source: ottla/templates/policies.yaml
# When a manifest stops naming spec.replicas, as it does for an autoscaler, Kubernetes resets it to 1.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ottla.default.ottla-replicas
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-wave: "-1" # before the StatefulSets
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets]}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: ottla
  validations:
  - expression: object.spec.replicas != 1 || oldObject.spec.replicas <= 1
    message: >-
      this would reset spec.replicas to 1, and stop nodes that hold data; to hand the field over to an
      autoscaler, see "Argo CD and helm template" in ottla's docs/reference/helm-chart.md
---
# Source: ottla/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ottla.default.ottla-updates
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-wave: "-1" # before the StatefulSets
spec:
  policyName: ottla.default.ottla-updates
  validationActions: [Deny]
  paramRef: # in the pod's namespace
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: ottla
---
# Source: ottla/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ottla.default.ottla-replicas
  labels:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: ottla
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-wave: "-1" # before the StatefulSets
spec:
  policyName: ottla.default.ottla-replicas
  validationActions: [Deny]
