#!/bin/bash
# machine.sh NAME: the inside of one "machine". Runs as PID 1 of its own pid, net, mount, uts, ipc and cgroup namespaces
# (cluster.sh start makes them). Whoever kills this process kills the machine, pods included, as a power cut would.
set -euo pipefail
name=$1
. "$(dirname "$0")/lib.sh"
dir=$STATE/$name
hostname "$name"

# The idle servers of three engines wake up often enough to saturate two cores. They all inherit these settings, which group their
# timers within 30 ms and stop a wake-up from preempting another process.
chrt --batch --pid 0 $$
echo 30000000 > /proc/$$/timerslack_ns

# A sysfs and cgroup tree of its own: the machine sees its cgroups as the root, so kubelet and runc need no special settings.
mount --make-rprivate /
mount -t sysfs sysfs /sys
mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
for h in $HIER; do mkdir /sys/fs/cgroup/$h; mount -t cgroup -o $h cgroup /sys/fs/cgroup/$h; done
mkdir /sys/fs/cgroup/systemd; mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd

# Folders of its own at the usual places. /run and /etc/cni vanish with the machine, the rest stays on disk.
mount -t tmpfs -o mode=755 run /run
mkdir -p /run/netns /run/containerd /run/lock
for p in /var/lib/kubelet /var/lib/containerd /var/lib/cni /var/log /etc/cni /srv /mnt; do
  mkdir -p "$dir$p" "$p"; mount --bind "$dir$p" "$p"
done
mkdir -p /var/log/pods /var/log/containers
# kubelet insists on three kernel settings that belong to the whole machine below: it is shown them, and nothing is changed.
for kv in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
  f=/run/sysctl-${kv%%=*}; mkdir -p "${f%/*}"; echo "${kv#*=}" > "$f"; mount --bind "$f" "/proc/sys/${kv%%=*}"
done
mount --make-rshared /

# Names are looked up in the cluster or not at all.
printf 'nameserver %s\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5 timeout:1\n' $DNS > "$dir/resolv.conf"
mount --bind "$dir/resolv.conf" /etc/resolv.conf

ip link set lo up
until ip link show eth0 >/dev/null 2>&1; do sleep 0.05; done
sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.disable_ipv6=1 2>/dev/null || true

stop() { for j in $(jobs -p); do kill "$j" 2>/dev/null || true; done; exit 0; }
trap stop TERM INT
log() { echo "$(date +%T.%3N) $*" >> "$dir/machine.log"; }

run() { # run NAME COMMAND...: started again when it ends
  local n=$1; shift
  ( while :; do "$@" >> "$dir/$n.log" 2>&1 || true; log "$n ended"; sleep 1; while [ -e "/run/hold-$n" ]; do sleep 0.2; done; done ) &
  echo "$1" > "/run/prog-$n"
}

apiserver=() controllers=() kubelet=() gates=() proxy_mode=nftables
# Kubernetes 1.29 with the defaults of 1.28.
[ "$SHAPE" = default ] || gates=(--feature-gates SidecarContainers=false) proxy_mode=iptables
# Node objects without a kubelet must stay schedulable, and hundreds of pods and claims are created and deleted at once.
[ "$SHAPE" != control-plane ] || apiserver=(--disable-admission-plugins 'TaintNodesByCondition,StorageObjectInUseProtection') \
  controllers=(--controllers '*,-nodelifecycle,-pv-protection,-pvc-protection' --kube-api-qps 500 --kube-api-burst 500)
[ "$name" != cp ] || kubelet=(--register-with-taints node-role.kubernetes.io/control-plane:NoSchedule)
[ "$SHAPE" = site ] || kubelet+=(--node-labels "topology.kubernetes.io/zone=z${name#n}")

if [ "$name" != $SWITCH ]; then
  ip addr add "$(ip_of "$name")/24" dev eth0; ip link set eth0 up
  ip route add default via "$(ip_of $SWITCH)"   # leads nowhere (the switch has no way out), but Service addresses need a route before they are rewritten
  for o in $NODES; do [ "$o" = "$name" ] || ip route add "$POD.$(number_of "$o").0/24" via "$(ip_of "$o")"; done
fi

if [ "$name" = cp ]; then
  mkdir -p /run/etcd "$dir/var/etcd"
  # Only the site's control plane loses power and needs its data afterwards.
  if [ "$SHAPE" = site ]; then mount --bind "$dir/var/etcd" /run/etcd; else mount -t tmpfs -o size=1g etcd /run/etcd; fi
  pki=$STATE/pki
  run etcd etcd --name cp --data-dir /run/etcd/data --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster cp=http://127.0.0.1:2380 --logger zap --log-level warn
  run apiserver "$KUBE/kube-apiserver" "${gates[@]}" "${apiserver[@]}" --etcd-servers http://127.0.0.1:2379 --bind-address 0.0.0.0 --advertise-address $NET.1 --secure-port 6443 \
    --tls-cert-file $pki/api.crt --tls-private-key-file $pki/api.key --client-ca-file $pki/ca.crt --token-auth-file $pki/tokens.csv \
    --service-account-issuer https://kubernetes.default.svc --service-account-key-file $pki/sa.pub --service-account-signing-key-file $pki/sa.key \
    --service-cluster-ip-range $SVC.0/24 --authorization-mode Node,RBAC --allow-privileged --kubelet-preferred-address-types InternalIP \
    --endpoint-reconciler-type lease --enable-priority-and-fairness=false --watch-cache=true --event-ttl 1h
  until curl -sfk --max-time 2 https://127.0.0.1:6443/readyz >/dev/null 2>&1; do sleep 0.2; done
  log "api server ready"; touch /run/ready
  run controller-manager "$KUBE/kube-controller-manager" "${controllers[@]}" --kubeconfig $pki/controller-manager.conf --service-account-private-key-file $pki/sa.key \
    --root-ca-file $pki/ca.crt --use-service-account-credentials --leader-elect=false --allocate-node-cidrs=false \
    --node-monitor-grace-period "${K8S_GRACE:-40s}" --node-monitor-period 2s --bind-address 127.0.0.1
  run scheduler "$KUBE/kube-scheduler" --kubeconfig $pki/scheduler.conf --leader-elect=false --bind-address 127.0.0.1
  : > "$dir/hosts"
  sed "s|KUBECONFIG|$pki/dns.conf|; s|HOSTS|$dir/hosts|" "$here/conf/Corefile" > "$dir/Corefile"
  [ "$SHAPE" != default ] || run dns "$BIN/coredns" -conf "$dir/Corefile"
fi

if [ "$name" != $SWITCH ]; then
  n=$(number_of "$name")
  mkdir -p /etc/cni/net.d
  cat > /etc/cni/net.d/10-pods.conflist <<X
{"cniVersion":"1.0.0","name":"pods","plugins":[
 {"type":"bridge","bridge":"cni0","isGateway":true,"ipMasq":false,"hairpinMode":true,
  "ipam":{"type":"host-local","dataDir":"/run/cni-ipam","ranges":[[{"subnet":"$POD.$n.0/24"}]],"routes":[{"dst":"0.0.0.0/0"}]}},
 {"type":"portmap","capabilities":{"portMappings":true}}]}
X
  cat > "$dir/containerd.toml" <<X
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true   # these machines have no CAP_SYS_RESOURCE: a score can't be lowered, and runc would fail
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "/etc/cni/net.d"
X
  cat > "$dir/kubelet.yaml" <<X
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: ["$DNS"]
clusterDomain: cluster.local
resolvConf: "$dir/resolv.pods"
failSwapOn: false
oomScoreAdj: 0
makeIPTablesUtilChains: false
enforceNodeAllocatable: []
systemReserved: {memory: 12Gi}
evictionHard: {memory.available: 100Mi, nodefs.available: 1%, imagefs.available: 1%, nodefs.inodesFree: 1%}
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
nodeStatusUpdateFrequency: ${K8S_STATUS:-10s}
nodeStatusReportFrequency: 5m
nodeLeaseDurationSeconds: ${K8S_LEASE:-40}
fileCheckFrequency: 1m
volumeStatsAggPeriod: 10m
X
  : > "$dir/resolv.pods"
  if [ "$SHAPE" = site ]; then
    # CoreDNS's upstream server, which does not answer at an offline site.
    echo "nameserver $(ip_of $SWITCH)" > "$dir/resolv.pods"
    # The handler of the RuntimeClass `nvidia` is plain runc.
    printf '[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.%s]\n  runtime_type = "io.containerd.runc.v2"\n' runc nvidia >> "$dir/containerd.toml"
    # A kubelet that starts with this directory empty sets the node's extended resources to zero.
    mkdir -p /var/lib/kubelet/device-plugins; touch /var/lib/kubelet/device-plugins/keep
  fi
  run containerd containerd --config "$dir/containerd.toml" --log-level warn
  until ctr version >/dev/null 2>&1; do sleep 0.1; done
  ctr -n k8s.io images import "$IMG/pause.tar" >> "$dir/import.log" 2>&1 || log "import of the pause image failed"
  [ "$SHAPE" != site ] || ctr -n k8s.io images list -q | grep coredns >/dev/null || ctr -n k8s.io images import "$IMG/coredns.tar" >> "$dir/import.log" 2>&1
  run kubelet "$KUBE/kubelet" --kubeconfig "$STATE/pki/$name.conf" --config "$dir/kubelet.yaml" --node-ip "$(ip_of "$name")" --hostname-override "$name" \
    "${gates[@]}" "${kubelet[@]}" --v=1
  run proxy "$KUBE/kube-proxy" --kubeconfig "$STATE/pki/proxy.conf" --hostname-override "$name" --proxy-mode $proxy_mode --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 --metrics-bind-address 127.0.0.1:10249 --oom-score-adj 0
fi
while :; do wait -n || true; sleep 0.2; done
