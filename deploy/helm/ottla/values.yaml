# The container image. `make image` builds it; push it to a registry that the nodes can reach.
image: ottla:0.10.0

controllers: # always three
  storage: 10Gi
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}

brokers:
  count: 3 # at least 3; the minimum if autoscale.by is set. Drain the last broker before you scale down: docs/howto/kubernetes.md
  storage: 100Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}

storageClass: "" # for all volumes; empty uses the cluster's default storage class

# Whether a node that had data formats an empty volume as a replacement, and replicates its data again
# from the other nodes. Set it to false for local disks: a disk that is not mounted also looks empty.
formatNew: true

# Configuration of all nodes, with the keys of server.properties, such as
#   log.retention.hours: 24
config: {}

# Fields for the spec of all pods: imagePullSecrets, nodeSelector, tolerations, priorityClassName, …
pod: {}

# Autoscaling: the number of brokers follows the load. The cluster drains the last broker before its
# pod is removed.
autoscale:
  # hpa: a HorizontalPodAutoscaler, which queries the brokers. They then serve external.metrics.k8s.io
  #      for the whole Kubernetes cluster, so this conflicts with KEDA and other metrics adapters.
  # keda: a ScaledObject, for clusters that have KEDA.
  by: ""
  max: 12 # maximum number of brokers

# The address on which a pod listens; empty means all interfaces. If pods share one network, set it to
# $(POD_IP).
listen: ""
