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
# This program is in the module that has pebble. The Dockerfile's second build would edit that module's go.mod.
out=$K/out/diskqueue
sed -n "s|/out/|$out/|; s/^RUN \(.* go build .*MAIN\)/\1/p" deploy/Dockerfile | (cd contrib/pebblestate && MAIN=./internal/diskqueue sh -e)
for tag in 1 2; do $kube image "diskqueue:$tag" "$out/service" "$K/out/queue/raftctl"; done
$kube image rclone:1 "$K/conda/bin/rclone"
go -C test test -c -vet=off -o "$K/out/test" ./kubernetes
$kube in "$K/out/test" -inside -test.v -test.parallel 2 -test.timeout 100m "$@"
