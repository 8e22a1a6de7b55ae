#!/usr/bin/env bash
# A Kubernetes from packages, in network, mount, process and cgroup namespaces of its own, with no route out.
# It uses no kubeconfig but its own. K is a directory for everything that it makes. "lacks" prints what the machine lacks for it.
#   K=DIR kube.sh lacks | install | up | image NAME:TAG ENTRYPOINT [PROGRAM...] | in COMMAND... | down
# It has one node. A command that runs inside can add a second with "$KUBE" addnode, and kill it with "$KUBE" killnode.
set -euo pipefail
# Everything below this line may use the tools of Debian.
[ "$(uname -sm)" = "Linux x86_64" ] || { echo "Linux on amd64"; [ "${1:-}" = lacks ]; exit; }
self=$(readlink -f "$0") here=$(dirname "$(readlink -f "$0")")
K=$(readlink -f "${K:?set K to a directory}")
node=10.244.0.1 api=https://10.244.0.1:27443 controllers="cpu cpuacct cpuset memory devices freezer blkio pids systemd"
# The kubelet wants these values, which belong to the whole machine. It gets plain files instead.
sysctls="vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000"
path=$K/bin:$K/conda/bin:$K/deb/usr/bin:$K/deb/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin
inner=(env -i K="$K" KUBE="$self" PATH="$path" HOME="$K" KUBECONFIG="$K/kubeconfig" XTABLES_LIBDIR="$K/deb/usr/lib/x86_64-linux-gnu/xtables")

lacks() {
	local c
	[ "$(id -u)" = 0 ] || echo root
	for c in go openssl curl jq ip unshare nsenter pgrep micromamba apt-get dpkg; do command -v $c >/dev/null || echo $c; done
	for c in $controllers; do [ -w /sys/fs/cgroup/$c/cgroup.procs ] || { echo "cgroup v1 with $c"; break; }; done
	unshare --net --mount --pid --cgroup --fork true 2>/dev/null || echo "the right to make namespaces"
}

install() { # Debian's packages are unpacked, not installed, so that no service is registered. prometheus has promtool
	mkdir -p "$K"/{bin,debs,deb}
	[ -d "$K/conda" ] || micromamba create -q -y -p "$K/conda" -c conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd coredns rclone
	[ -d "$K/helm3" ] || micromamba create -q -y -p "$K/helm3" -c conda-forge kubernetes-helm=3
	cd "$K/debs"
	apt-get download busybox-static prometheus containerd runc containernetworking-plugins iptables libip4tc2 libip6tc2 libxtables12 libnftnl11 libnetfilter-conntrack3 libnfnetlink0
	for d in *.deb; do dpkg -x "$d" "$K/deb"; done
	for n in iptables iptables-save iptables-restore ip6tables ip6tables-save ip6tables-restore; do
		printf '#!/bin/sh\nLD_LIBRARY_PATH=%s exec %s %s "$@"\n' "$K/deb/usr/lib/x86_64-linux-gnu" "$K/deb/usr/sbin/xtables-nft-multi" $n >"$K/bin/$n"
		chmod +x "$K/bin/$n"
	done
	CGO_ENABLED=0 go -C "$here" build -trimpath -o "$K/bin/pause" ./pause
}

image() { # FROM scratch, with the programs in /bin; the first is the entry point
	local name=$1 t; shift; t=$(mktemp -d "$K/image.XXXX")
	# rclone needs the dynamic loader, but no library.
	mkdir -p "$t/root/bin" && cp --parents /lib64/ld-linux-x86-64.so.2 "$t/root"
	cp "$@" "$t/root/bin/" && chmod -R a+rX "$t/root" && tar -C "$t/root" -cf "$t/layer.tar" .
	echo '{"architecture":"amd64","os":"linux","config":{"Env":["PATH=/bin"],"Entrypoint":["/bin/'"$(basename "$1")"'"]},"rootfs":{"type":"layers","diff_ids":["sha256:'"$(sha256sum <"$t/layer.tar" | cut -c1-64)"'"]}}' >"$t/config.json"
	echo '[{"Config":"config.json","RepoTags":["'"$name"'"],"Layers":["layer.tar"]}]' >"$t/manifest.json"
	local archive=$K/run/images/${name/:/-}.tar # the second node imports it, too
	mkdir -p "$K/run/images" && tar -C "$t" -cf "$archive" manifest.json config.json layer.tar
	ctr -a "$K/run/containerd.sock" -n k8s.io images import "$archive"
	rm -r "$t"
}

configure() {
	cd "$K/run"
	local new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30" leaf="-CA ca.crt -CAkey ca.key -addext basicConstraints=critical,CA:FALSE"
	$new -subj /CN=test -keyout ca.key -out ca.crt 2>/dev/null
	$new $leaf -subj /CN=api -addext subjectAltName=IP:$node,IP:10.96.0.1 -keyout api.key -out api.crt 2>/dev/null
	$new $leaf -subj /O=system:masters/CN=admin -keyout admin.key -out admin.crt 2>/dev/null
	openssl genrsa -out accounts.key 2048 2>/dev/null
	cat >"$K/kubeconfig" <<-END
		{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
		 clusters: [{name: c, cluster: {server: "$api", certificate-authority: $K/run/ca.crt}}],
		 users: [{name: u, user: {client-certificate: $K/run/admin.crt, client-key: $K/run/admin.key}}]}
	END
	sed -i '1i # YAML, not JSON' "$K/kubeconfig" && chmod 600 "$K/kubeconfig"
	cat >containerd.toml <<-END
		version = 2
		root = "$K/run/containerd"
		state = "/run/containerd"
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
		grpc.address = "$K/run/containerd.sock"
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = {bin_dir = "$K/deb/usr/lib/cni", conf_dir = "$K/run/cni"}
	END
	mkdir cni
	echo '{"cniVersion":"0.4.0","name":"pods","plugins":[{"type":"bridge","bridge":"cni0","isGateway":true,"hairpinMode":true,
		"ipam":{"type":"host-local","subnet":"10.244.0.0/24","rangeStart":"10.244.0.2","rangeEnd":"10.244.0.239","routes":[{"dst":"10.96.0.0/24"}]}}]}' >cni/pods.conflist
	cat >kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		containerRuntimeEndpoint: unix://$K/run/containerd.sock
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		address: $node
		port: 27250
		healthzPort: 0
		syncFrequency: 10s # a renewed Secret reaches the pods sooner
		cgroupDriver: cgroupfs
		failCgroupV1: false
		failSwapOn: false
		protectKernelDefaults: true
		oomScoreAdj: 0
		maxOpenFiles: $(ulimit -Hn)
		evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%", imagefs.inodesFree: "0%"}
		imageGCHighThresholdPercent: 100
		localStorageCapacityIsolation: false
		volumePluginDir: $K/run/plugins
		clusterDNS: [$node]
		clusterDomain: cluster.local
		resolvConf: ""
	END
	cat >Corefile <<-END
		.:53 { # in place of the outside world
		    bind $node
		    template ANY ANY {
		        rcode NXDOMAIN
		    }
		}
		cluster.local:53 {
		    bind $node
		    errors
		    kubernetes cluster.local {
		        kubeconfig $K/kubeconfig
		        ttl 30
		    }
		    cache 30
		}
	END
}

inside() { # process 1 of the namespaces: when it ends, everything ends
	cd "$K/run"
	mkdir -p lib log sysctl
	mount -t tmpfs tmpfs /run # hides the sockets of the machine's own daemons
	mount --bind lib /var/lib && mount --bind log /var/log
	mount -t sysfs -o ro sysfs /sys && mount -t tmpfs tmpfs /sys/fs/cgroup
	for c in $controllers; do mkdir /sys/fs/cgroup/$c && mount -t cgroup -o ${c/systemd/none,name=systemd} cgroup /sys/fs/cgroup/$c; done
	echo "nameserver 127.0.0.1" >resolv.conf && mount --bind resolv.conf /etc/resolv.conf
	for s in $sysctls; do
		f=sysctl/$(basename "${s%=*}") && echo "${s#*=}" >"$f" && mount --bind "$f" "/proc/sys/${s%=*}"
	done
	mount --make-rshared /
	hostname node
	ip link set lo up
	ip link add cni0 address 02:00:00:00:00:01 type bridge && ip addr add $node/24 dev cni0 && ip link set cni0 up
	ip route add 10.96.0.0/24 dev cni0
	echo 1 >/proc/sys/net/ipv4/ip_forward && echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
	# The kernel may take a connection that was reset for an open one, for five minutes. A new connection from the same port then goes to
	# the same pod, even if that is gone. That would fail about one request in 5,000, whatever the pods do.
	for s in unacknowledged max_retrans; do echo 5 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_$s; done

	start() { "$@" >"log/$1.log" 2>&1 & }
	local c=--kubeconfig=$K/kubeconfig
	start etcd --data-dir etcd --unsafe-no-fsync --listen-client-urls http://127.0.0.1:27379 --advertise-client-urls http://127.0.0.1:27379 \
		--listen-peer-urls http://127.0.0.1:27380 --initial-advertise-peer-urls http://127.0.0.1:27380 --initial-cluster default=http://127.0.0.1:27380
	start containerd --config containerd.toml
	start kube-apiserver --etcd-servers http://127.0.0.1:27379 --bind-address $node --advertise-address $node --secure-port 27443 \
		--tls-cert-file api.crt --tls-private-key-file api.key --client-ca-file ca.crt --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer $api \
		--kubelet-preferred-address-types InternalIP \
		--feature-gates SizeBasedListCostEstimate=false # this etcd is too old for that
	for _ in $(seq 100); do kubectl get --raw /readyz >/dev/null 2>&1 && break; sleep 3; done
	image pause:1 "$K/bin/pause"
	start kube-controller-manager "$c" --leader-elect=false --secure-port 0 --root-ca-file ca.crt --service-account-private-key-file accounts.key --node-monitor-grace-period 2m
	start kube-scheduler "$c" --leader-elect=false --secure-port 0
	start kubelet "$c" --config kubelet.yaml --node-ip $node
	start kube-proxy "$c" --proxy-mode iptables --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0 \
		--conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 --healthz-bind-address 127.0.0.1:27256 --metrics-bind-address 127.0.0.1:27249
	start coredns -conf Corefile
	{ # volumes to claim; a released one is not used again
		echo '{"apiVersion":"storage.k8s.io/v1","kind":"StorageClass","provisioner":"kubernetes.io/no-provisioner","volumeBindingMode":"WaitForFirstConsumer",
			"metadata":{"name":"local","annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}'
		for i in $(seq 90); do
			mkdir -p "volumes/$i"
			echo '{"apiVersion":"v1","kind":"PersistentVolume","metadata":{"name":"v'$i'"},"spec":{"storageClassName":"local","capacity":{"storage":"10Gi"},
				"accessModes":["ReadWriteOnce"],"local":{"path":"'"$K/run/volumes/$i"'"},
				"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"kubernetes.io/hostname","operator":"Exists"}]}]}}}}'
		done
	} | kubectl create -f - >/dev/null
	touch started
	sleep 2h & wait $!
}

addnode() { # a second kubelet and containerd. They share the network, but have their own mounts and processes
	local d=$K/run/node2 c g f
	mkdir -p "$d"/{lib,log,cni}
	for c in $controllers; do
		mkdir -p /sys/fs/cgroup/$c/node2/kubepods && echo $$ >/sys/fs/cgroup/$c/cgroup.procs
		[ $c != cpuset ] || for g in node2 node2/kubepods; do for f in cpus mems; do cat /sys/fs/cgroup/$c/cpuset.$f >/sys/fs/cgroup/$c/$g/cpuset.$f; done; done
	done
	echo 10000 >/sys/fs/cgroup/cpu/node2/cpu.shares
	sed "s|$K/run/|$d/|g" "$K/run/containerd.toml" >"$d/containerd.toml"
	sed 's|0\.239"|0.250"|; s|0\.2"|0.240"|' "$K/run/cni/pods.conflist" >"$d/cni/pods.conflist"
	sed "s|$K/run/|$d/|g; s|port: 27250|port: 27252|" "$K/run/kubelet.yaml" >"$d/kubelet.yaml"
	printf '%s\n' 'cgroupRoot: /node2' 'maxPods: 1' 'registerWithTaints: [{key: mortal, effect: NoSchedule}]' >>"$d/kubelet.yaml"
	setsid nsenter -t 1 --cgroup --ipc unshare --mount --pid --uts --fork --kill-child --mount-proc --propagation private bash "$self" insidenode </dev/null >"$d/up.log" 2>&1 &
	kubectl wait --for=create node/node2 --timeout=5m && pgrep -P $! >"$d/pid"
	until [ "$(kubectl get node node2 -o 'jsonpath={.spec.taints[*].key}')" = mortal ]; do sleep 1; done
}

insidenode() { # process 1 of the second node
	cd "$K/run/node2"
	mount -t tmpfs tmpfs /run && mount --bind lib /var/lib && mount --bind log /var/log
	for s in $sysctls; do mount --bind "../sysctl/$(basename "${s%=*}")" "/proc/sys/${s%=*}"; done
	mount --make-rshared /
	hostname node2
	containerd --config containerd.toml >log/containerd.log 2>&1 &
	for archive in ../images/{pause-1,queue-2,queue-1}.tar; do
		until ctr -a "$PWD/containerd.sock" -n k8s.io images import "$archive"; do sleep 1; done
	done
	kubelet --kubeconfig="$K/kubeconfig" --config kubelet.yaml --node-ip $node >log/kubelet.log 2>&1
}

killnode() { kill -9 "$(cat "$K/run/node2/pid")"; }

up() {
	[ ! -e "$K/run" ] || { echo "run down first" >&2; exit 1; }
	mkdir "$K/run" && (configure)
	for c in $controllers; do # a subtree below the caller's own cgroups, so that their limits still hold
		d=/sys/fs/cgroup/$c$(awk -F: -v c=${c/systemd/name=systemd} '$2 == c {print $3}' /proc/self/cgroup)
		d=${d%/}/kube-test-$$ && mkdir "$d" && echo "$d" >>"$K/run/cgroups"
		[ $c != cpuset ] || for f in cpus mems; do cat "$d/../cpuset.$f" >"$d/cpuset.$f"; done
	done
	(
		while read -r d; do echo $BASHPID >"$d/cgroup.procs"; done <"$K/run/cgroups"
		exec "${inner[@]}" setsid unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc --propagation private bash "$self" inside
	) </dev/null >"$K/run/up.log" 2>&1 &
	sleep 2 && pgrep -P $! >"$K/run/pid"
	for _ in $(seq 200); do [ -e "$K/run/started" ] || ! [ -d "/proc/$(cat "$K/run/pid")" ] && break; sleep 2; done
	enter kubectl wait --for=create node/node --timeout=5m && enter kubectl wait --for=condition=Ready node/node --timeout=5m
	# The pods come before the control plane, which on a real cluster has machines of its own.
	echo 30000 >"$(head -n 1 "$K/run/cgroups")/kubepods/cpu.shares"
}

enter() { nsenter -t "$(cat "$K/run/pid")" --net --mount --pid --uts --wd="$PWD" "${inner[@]}" "$@"; }

down() {
	local pid; pid=$(cat "$K/run/pid" 2>/dev/null || true)
	if [ -n "$pid" ] && grep -qsa "$self" "/proc/$pid/cmdline"; then kill -9 "$pid"; fi
	for _ in $(seq 60); do [ -n "$pid" ] && [ -d "/proc/$pid" ] || break; sleep 1; done
	[ -e "$K/run/cgroups" ] || return 0
	while read -r d; do [ ! -d "$d" ] || find "$d" -depth -type d -exec rmdir {} +; done <"$K/run/cgroups"
	rm -rf --one-file-system "$K/run"
}

case ${1:-} in
lacks | install | up | inside | down) "$1" ;;
addnode | insidenode | killnode) [ "${KUBE:-}" = "$self" ] || { echo "run this through: kube.sh in" >&2; exit 2; }; "$1" ;;
image) shift; enter bash "$self" import "$@" ;;
import) shift; image "$@" ;;
in) shift; enter "$@" ;;
*) sed -n 2,5p "$self"; exit 2 ;;
esac
