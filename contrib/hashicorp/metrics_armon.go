//go:build go1.27 && (!hashicorpmetrics || armonmetrics)

package raft

const hashicorpMetrics = false
