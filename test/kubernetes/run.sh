#!/usr/bin/env bash
# K=DIR run.sh [FLAG...] builds the images and the test, and runs it in the Kubernetes that kube.sh has started.
set -euo pipefail
cd "$(dirname "$0")/../.."
kube=test/kubernetes/kube.sh

# There is no Docker here, so this runs the Dockerfile's builds itself.
for example in queue tenants/server; do
	name=${example%/*} && out=$K/out/$name
	sed -n "s|/out/|$out/|; s/^RUN \(.* go build \)/\1/p" deploy/Dockerfile | MAIN=./examples/$example sh -e
	$kube image "$name:1" "$out/service" "$out/raftctl"
	$kube image "$name:2" "$out/service" "$out/raftctl"
	$kube image "$name:crash" "$out/raftctl" # it does not know the flags
done
# The last release has its own Dockerfile and chart.
last=$(git rev-list --topo-order --max-count=1 $(ls test/compat/testdata | sed -n 's/^v[0-9].*-//p')) out=$K/out/last
mkdir -p "$out" && git archive "$last" | tar -x -C "$out"
sed -n "s|/out/|$out/bin/|; s/^RUN \(.* go build \)/\1/p" "$out/deploy/Dockerfile" | (cd "$out" && MAIN=./examples/queue sh -e)
$kube image queue:last "$out/bin/service" "$out/bin/raftctl"
# These programs are in the module that has pebble. The Dockerfile's second build would edit that module's go.mod.
for main in internal/diskqueue examples/keyspace; do
	name=${main#*/} && out=$K/out/$name
	sed -n "s|/out/|$out/|; s/^RUN \(.* go build .*MAIN\)/\1/p" deploy/Dockerfile | (cd contrib/pebblestate && MAIN=./$main sh -e)
	for tag in 1 2; do $kube image "$name:$tag" "$out/service" "$K/out/queue/raftctl"; done
done
# To undo a mistake in all groups, the manual copies the volumes with busybox, and runs the program outside the pods.
ln -sf "$K/out/keyspace/service" "$K/bin/keyspace"
for applet in sleep tar; do ln -sf "$(find "$K/deb" -path '*/bin/busybox')" "$K/out/$applet"; done
$kube image busybox:1 "$K/out/sleep" "$K/out/tar"
$kube image rclone:1 "$K/conda/bin/rclone"
go -C test test -c -vet=off -o "$K/out/test" ./kubernetes
$kube in "$K/out/test" -inside -test.v -test.parallel 2 -test.timeout 100m "$@"
