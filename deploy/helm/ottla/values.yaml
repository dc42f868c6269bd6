# Where the image is. `make image` makes it; push it to a registry that the nodes reach.
image: ottla:0.10.0

controllers: # always three
  storage: 10Gi
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}

brokers:
  count: 3 # or more; the fewest, if autoscale.by is set. Drain the last one before you ask for fewer: docs/howto/kubernetes.md
  storage: 100Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}

storageClass: "" # of all volumes; empty is the cluster's default

# Whether a volume that is empty, though its node had data, is a new one, which the other nodes fill.
# Set it to false for local disks: one that is not mounted looks empty as well.
formatNew: true

# Settings for all nodes, under the names of server.properties, such as
#   log.retention.hours: 24
config: {}

# Fields for the spec of all pods: imagePullSecrets, nodeSelector, tolerations, priorityClassName, …
pod: {}

# Has as many brokers as the load wants. The cluster drains the last one before that is taken away.
autoscale:
  # hpa: a HorizontalPodAutoscaler, which asks the brokers. They then answer external.metrics.k8s.io
  #      for the whole Kubernetes cluster, so nobody else may do so: no KEDA, no adapter.
  # keda: a ScaledObject, for clusters that have KEDA.
  by: ""
  max: 12 # the most brokers

# The address on which a pod listens; empty is all that it has. Where pods share one network, it is
# $(POD_IP).
listen: ""
