#!/bin/sh
# Restarts the pods of kubernetes.yaml, so that they get what `kubectl apply` has changed.
# A pod is stopped only while all members are well. It is safe to interrupt this, and to run it again.
set -eu

port=${PROXY_PORT:-8001}
namespace=$(kubectl get statefulset kv -o 'jsonpath={.metadata.namespace}')
pods=$(kubectl get pods -l app=kv -o 'jsonpath={.items[*].metadata.name}')

# Unlike a forwarded port, the proxy reaches a pod that was replaced.
kubectl proxy --port="$port" >/dev/null &
trap 'kill $! 2>/dev/null || true' EXIT
trap 'exit 1' INT TERM
RAFTCTL_ADDR=
for pod in $pods; do
	RAFTCTL_ADDR=$RAFTCTL_ADDR,http://127.0.0.1:$port/api/v1/namespaces/$namespace/pods/$pod:8080/proxy/raft
done
export RAFTCTL_ADDR

wait_for_group() {
	until raftctl members --check; do sleep 5; done
}

for pod in $pods; do
	wait_for_group
	kubectl delete pod "$pod"
	wait_for_group
	sleep 30 # until the DNS caches of the others have its new address
done
