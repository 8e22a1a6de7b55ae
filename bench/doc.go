// Command bench measures the latency, throughput and cost of a group of three processes that sync
// their writes to disk. In the same run it measures the machine: its disk and network, and a simple
// replicated log without Raft ("ideal"). Compare only figures of one run. README.md says how to
// run it and what the figures mean.
//
// This package has the experiments and their reports. Below internal, package systems has what is measured, workload
// has the clients, and control has the messages between an experiment and its processes.
package main
