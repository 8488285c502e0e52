#!/bin/bash
# Runs a single-node Kubernetes in the current directory until standard input is closed.
# Requires: this is process 1 of new PID, mount, network, UTS and cgroup namespaces.
set -euo pipefail
[[ $$ -eq 1 ]]
cni_plugins=$1
address=10.244.0.1

start() { "$@" >"$1.log" 2>&1 & }

isolate() {
  local path type options setting
  mount --make-rshared /
  mount -t tmpfs tmpfs /run
  for path in /var/lib /var/log; do
    mkdir -p ".$path"
    mount --bind ".$path" "$path"
  done
  # A new mount shows only the cgroups of this namespace.
  findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS >cgroups
  while read -r path type options; do
    umount "$path"
    mount -t "$type" -o "$options" "$type" "$path"
  done <cgroups
  # The kubelet sets these machine-wide parameters. It gets copies, so the host stays unchanged.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} \
    kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
  hostname node
  ip link set lo up
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $address/24 dev cni0
  ip link set cni0 up
  ip route add default dev cni0
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048
  kubectl config set-cluster test --server https://$address:6443 \
    --certificate-authority "$PWD/pki/apiserver.crt"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  start etcd --data-dir /run/etcd
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address \
    --cert-dir pki --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/24 \
    --authorization-mode RBAC \
    --service-account-issuer test --service-account-key-file accounts.key \
    --service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP
  timeout 300 sh -c 'until kubectl get --raw /readyz; do sleep 2; done'
  start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false \
    --root-ca-file pki/apiserver.crt --flex-volume-plugin-dir /run/volume-plugins
  start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
}

start_kubelet() {
  mkdir cni
  cat >cni/bridge.conf <<EOF
{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}
EOF
  cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true  # Lowering the score would need CAP_SYS_RESOURCE.
cni = {bin_dir = "$cni_plugins", conf_dir = "$PWD/cni"}
EOF
  cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
oomScoreAdj: 0
syncFrequency: 10s
evictionHard: {nodefs.available: 1Gi}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/volume-plugins
EOF
  start containerd --config containerd.toml
  timeout 60 sh -c 'until ctr version; do sleep 1; done'
  start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip $address
}

start_services() {
  # Like a default installation, this caches missing and outdated names for 30 seconds.
  cat >Corefile <<EOF
. {
  bind $address
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
EOF
  start coredns
  start kube-proxy --kubeconfig "$KUBECONFIG" --conntrack-max-per-core 0 --oom-score-adj 0
}

{
  isolate
  start_control_plane
  start_kubelet
  start_services
  kubectl wait node/node --for create --timeout 5m
  kubectl wait node/node --for condition=Ready --timeout 5m
} >&2
echo ready
cat
