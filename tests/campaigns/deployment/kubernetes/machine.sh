#!/bin/bash
# Runs one machine of a Kubernetes cluster in the current directory until standard input is closed.
# Machine 0 has the control plane, DNS and the network's switch. The others are hosts for pods.
# Usage: machine.sh 0 HOSTS, or machine.sh NUMBER HOSTS CNI_PLUGINS NETWORK_NAMESPACE_OF_MACHINE_0
# Requires: this is process 1 of new PID, mount, network, UTS and cgroup namespaces.
set -euo pipefail
[[ $$ -eq 1 ]]
number=$1 hosts=$2 cni_plugins=${3:-} switch=${4:-}
# The addresses of a machine end in its number. Its pods are in 10.244.NUMBER.0/24.
ip_prefix=10.243.0.1 mac_prefix=02:00:00:00:00:0
address=$ip_prefix$number control_plane=${ip_prefix}0

start() { "$@" >>"$1.log" 2>&1 & }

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
  # The kubelet sets these kernel-wide parameters. It gets copies, so the originals stay unchanged.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} \
    kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
  hostname "${PWD##*/}"
}

join_network() {
  local other
  ip link set lo up
  if ((number == 0)); then
    ip link add lan address "$mac_prefix$number" up type bridge
  else
    ip link add lan address "$mac_prefix$number" type veth peer name "$(hostname)" netns "$switch"
    nsenter --net="$switch" ip link set "$(hostname)" master lan up
    ip link set lan up
  fi
  ip address add "$address/24" dev lan
  ip route add default dev lan
  for other in $(seq 0 "$hosts"); do
    ((other != number)) || continue
    # As behind a router, no failed ARP request reveals that a host has died.
    ip neighbour add "$ip_prefix$other" lladdr "$mac_prefix$other" dev lan
    ip route add "10.244.$other.0/24" via "$ip_prefix$other"
  done
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048
  kubectl config set-cluster test --server "https://$address:6443" \
    --certificate-authority "$PWD/pki/apiserver.crt"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  start etcd --data-dir /run/etcd
  # The pods of an unreachable host are evicted after one minute instead of five.
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$address" \
    --cert-dir pki --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/24 \
    --authorization-mode RBAC --default-unreachable-toleration-seconds 60 \
    --service-account-issuer test --service-account-key-file accounts.key \
    --service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP
  timeout 300 sh -c 'until kubectl get --raw /readyz; do sleep 2; done'
  start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false \
    --root-ca-file pki/apiserver.crt --flex-volume-plugin-dir /run/volume-plugins
  start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
}

start_dns() {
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
}

# The kubelet stops its pods in order only if logind lets it delay a shutdown.
start_logind() {
  mkdir -p /run/dbus /run/systemd/logind.conf.d
  printf '%s\n' '[Login]' InhibitDelayMaxSec=90 NAutoVTs=0 ReserveVT=0 \
    >/run/systemd/logind.conf.d/zz-kubelet.conf
  cat >dbus.conf <<EOF
<busconfig>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <policy context="default">
    <allow own="*"/> <allow send_destination="*"/> <allow receive_sender="*"/>
  </policy>
</busconfig>
EOF
  start dbus-daemon --config-file dbus.conf
  timeout 60 sh -c 'until busctl list; do sleep 1; done'
  PATH=/lib/systemd start systemd-logind
  timeout 60 sh -c 'until systemd-inhibit --list; do sleep 1; done'
}

start_host() {
  mkdir -p cni
  cat >cni/bridge.conf <<EOF
{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24"}}
EOF
  # Without an address of its own, the bridge would change it when a pod comes or goes.
  ip link add cni0 address 02:00:00:00:01:00 type bridge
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
clusterDNS: [$control_plane]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
oomScoreAdj: 0
syncFrequency: 10s
shutdownGracePeriod: 60s
shutdownGracePeriodCriticalPods: 10s
evictionHard: {nodefs.available: 1Gi}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/volume-plugins
EOF
  start containerd --config containerd.toml
  timeout 60 sh -c 'until ctr version; do sleep 1; done'
  start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$address"
  start kube-proxy --kubeconfig "$KUBECONFIG" --conntrack-max-per-core 0 --oom-score-adj 0
}

{
  isolate
  join_network
  if ((number == 0)); then
    start_control_plane
    start_dns
  else
    start_logind
    start_host
  fi
} >&2
echo ready
cat
