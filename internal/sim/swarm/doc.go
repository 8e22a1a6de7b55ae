// Package swarm derives the random parameters of a simulated run from a seed: which faults may happen and how severe
// they are, how large the cluster is, and how tight its limits are.
package swarm
