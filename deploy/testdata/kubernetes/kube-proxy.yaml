apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
featureGates: {KubeletInUserNamespace: true}
clientConnection: {kubeconfig: KUBECONFIG}
mode: iptables
clusterCIDR: 10.241.0.0/16
# Zero leaves alone what only the machine's root may set.
oomScoreAdj: 0
conntrack: {maxPerCore: 0, tcpCloseWaitTimeout: 0s, tcpEstablishedTimeout: 0s}
