#!/bin/sh
# node.sh N DIR CNI runs node N of a test's cluster: containerd, the kubelet and kube-proxy. DIR has
# the kubeconfig and the images, and CNI the network plugins. kubernetes_test.go has the addresses.
set -eu
n=$1 dir=$2 cni=$3 here=$(dirname "$0")

ip address add "10.240.0.1$n/24" dev eth0
ip link set eth0 up
ip route add default via 10.240.0.1
for other in 1 2 3 4; do
	[ "$other" = "$n" ] || ip route add "10.241.$other.0/24" via "10.240.0.1$other"
done
# As in most clusters, a connection to the address of a pod that is gone hangs.
iptables -A OUTPUT -p icmp --icmp-type destination-unreachable -j DROP

mkdir /run/cni-config
ln -s "$cni" /run/cni-plugins
sed "s/NODE/$n/" "$here/pods.conflist" >/run/cni-config/pods.conflist
containerd --config "$here/containerd.toml" >/var/log/containerd.log 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.2; done
for image in "$dir"/images/*.tar; do ctr --namespace k8s.io images import "$image"; done

sed "s|KUBECONFIG|$dir/kubeconfig|" "$here/kube-proxy.yaml" >/run/kube-proxy.yaml
kube-proxy --config /run/kube-proxy.yaml >/var/log/kube-proxy.log 2>&1 &
exec kubelet --config "$here/kubelet.yaml" --kubeconfig "$dir/kubeconfig" --node-ip "10.240.0.1$n" \
	--node-labels "topology.kubernetes.io/zone=zone-$(((n - 1) % 3))" --housekeeping-interval 1m >/var/log/kubelet.log 2>&1
