// Package kubernetes tests deploy/chart on a real Kubernetes, with the commands of the manual and
// under load. ".ci/run kubernetes" starts that Kubernetes with kube.sh, and runs the test in it.
package kubernetes
