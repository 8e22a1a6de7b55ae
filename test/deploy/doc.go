// Package deploy validates the files in the repository's deploy directory by running the tools that consume them. Tools
// that are not installed are skipped. The Helm chart is run by the tests in test/kubernetes.
package deploy
