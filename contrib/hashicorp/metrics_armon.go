//go:build go1.26 && (!hashicorpmetrics || armonmetrics)

package raft

const hashicorpMetrics = false
