# The container image. `make image` builds it; push it to a registry that the nodes can reach.
image: ottla:0.13.0

controllers: # always three
  storage: 10Gi
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}

brokers:
  count: 3 # at least 3; the minimum if autoscale.by is set. Drain the last broker before you scale down: docs/howto/kubernetes-scaling.md
  storage: 100Gi # to enlarge existing volumes: docs/howto/kubernetes-volumes.md
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}

storageClass: "" # for all volumes; empty uses the cluster's default storage class

# Whether a node that had data formats an empty volume as a replacement, and replicates its data again
# from the other nodes. Set it to false for local disks: a disk that is not mounted also looks empty.
formatNew: true

# For how long the cluster's DNS caches the address of a pod. A new pod is not ready before that time
# and 5 s have passed, so an update or a drain waits until all clients can reach it.
dnsCacheSeconds: 30

# Configuration of all nodes, with the keys of server.properties, such as
#   log.retention.hours: 24
config: {}

# Security. Switching tls.secret or auth.secret on or off needs a restart of all pods at once:
# docs/howto/kubernetes-security.md
tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. With it all connections use
  # TLS. The certificate is for RELEASE.NAMESPACE.svc and *.RELEASE-nodes.NAMESPACE.svc.
  secret: ""
  # A ConfigMap whose key ca.crt has the CAs to trust, instead of the Secret's ca.crt. A CA can get a
  # new key without an outage only with it: docs/howto/kubernetes-ca.md
  trustBundle: ""

auth:
  # A Secret with admin-password and node-password, neither with " or \. With it clients and nodes
  # authenticate with SASL. It needs tls.secret.
  secret: ""
  acls: true # with auth.secret: deny all that no ACL allows
  superUsers: [] # besides admin, such as User:alice

# A NetworkPolicy. Only the nodes reach the controllers. Without auth.secret, only this namespace reaches
# the brokers, the schema registry and the console; podMonitor and autoscale open the console's ports to all.
# Ports of your own, such as a sidecar's, need a policy of your own.
networkPolicy:
  enabled: true
  # The clients besides this namespace, also with auth.secret, such as
  #   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}
  clients: []

# Access from outside Kubernetes: a Service for each broker, and one to bootstrap from.
external:
  type: "" # NodePort, LoadBalancer, or TLSRoute: through a Gateway, which needs tls.secret
  allowUnauthenticated: false # true allows a type without auth.secret: all who reach the port have full access
  # The host that a broker advertises. $(ORDINAL) is its number, $(NODE) the name of its machine, and
  # $(HOST_IP) that machine's address, which is the default for NodePort.
  host: ""
  hosts: [] # instead of host: one for each broker, in order
  nodePort: 30100 # for NodePort: the port to bootstrap from. Broker N has nodePort + 1 + N
  parentRefs: [] # for TLSRoute: the Gateway, such as {name: public, namespace: gateways, sectionName: kafka}
  gatewayPort: 443 # for TLSRoute: the port at which clients reach the Gateway. All brokers advertise it
  bootstrapHost: "" # for TLSRoute: the host to bootstrap from; empty uses host, with "bootstrap" for $(ORDINAL)
  tlsSecret: "" # a Secret with tls.crt and tls.key for these hosts; empty uses tls.secret
  annotations: {} # of the Services. $(ORDINAL) is the broker's number, or "bootstrap"
  service: {} # fields for their spec: loadBalancerSourceRanges, loadBalancerClass, externalTrafficPolicy, …

tieredStorage:
  url: "" # such as s3://bucket/prefix?region=eu-central-1. Credentials come from envFrom or serviceAccount

# The schema registry, on port 8081 of all brokers and of the Service RELEASE. It has the TLS, the users
# and the ACLs of port 9092.
schemaRegistry:
  enabled: false

# An Ingress for the web console. It needs auth.secret. Single sign-on: docs/reference/helm-chart.md
console:
  host: "" # such as kafka.example.com; empty for no Ingress
  trustedProxies: [] # the addresses of the Ingress controller's pods, such as 10.0.8.0/24
  ingressClassName: ""
  tlsSecret: "" # a Secret with the certificate for host; empty uses the controller's default
  annotations: {}

# Added to all pods and their container, in the syntax of Kubernetes.
env: []
envFrom: []
volumes: []
volumeMounts: []
podLabels: {}
podAnnotations: {}

# Fields for the spec of all pods: imagePullSecrets, nodeSelector, tolerations, priorityClassName, …
# Each replaces the chart's field of that name, such as securityContext; volumes and containers are added.
pod: {}

serviceAccount:
  annotations: {} # if there are any, the pods get a service account with them and the release's name

# A PodMonitor for the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {} # by which Prometheus selects it
  secret: "" # with auth.secret: a Secret with the username and password of a user who may describe everything

# Two admission policies: an update waits while a pod is down, and no manifest resets the brokers to one.
# They are cluster-scoped. Without the permission to create them, set this to false.
admissionPolicies: true

# Autoscaling: the number of brokers follows the load. The cluster drains the last broker before its
# pod is removed.
autoscale:
  # keda: a ScaledObject, which needs KEDA. Choose it in a Kubernetes cluster that others use too.
  # hpa: a HorizontalPodAutoscaler, which queries the brokers. They then serve external.metrics.k8s.io
  #      for the whole Kubernetes cluster, so this conflicts with KEDA and other metrics adapters.
  #      WARNING: while no broker is ready, the deletion of any namespace hangs. Run helm uninstall
  #      before you delete ottla's namespace. The cure: docs/howto/kubernetes-autoscaling.md
  by: ""
  max: 12 # maximum number of brokers

# The address on which a pod listens; empty means all interfaces. If pods share one network, set it to
# $(POD_IP).
listen: ""
