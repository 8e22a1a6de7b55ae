package control

import (
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/workload"
)

// Request tells a member's process what to do. It is one line of JSON on standard input. When the
// input ends the process ends, so that no member is left when the benchmark dies.
type Request struct {
	Op string `json:"op"`
	// Peers are the members for OpStart, the voter for OpAdd, OpAddVoter and OpRemoveVoter, and the servers for OpLoad.
	Peers []Peer `json:"peers,omitempty"`
	// Cell describes the load for OpLoad, OpFlood, OpAlone and the other requests that write.
	Cell workload.Cell `json:"cell"`
	// For is the warm-up time for OpLoad, and the measurement time for other requests.
	For time.Duration `json:"for,omitempty"`
	// Rate is the number of commands per second for OpFlood and OpAdd.
	Rate float64 `json:"rate,omitempty"`
	// Timeline, in OpLoad, makes the following OpMeasure also return the latencies over time.
	Timeline bool `json:"timeline,omitempty"`
	// Forward, in OpLoad and OpMeasure, allows the member to be a follower, which forwards the load.
	Forward bool `json:"forward,omitempty"`
	// CountFailures, in OpLoad, lets a client go on after any error.
	CountFailures bool `json:"count_failures,omitempty"`
	// Spread, in OpLoad, is the period over which the starts of the clients are staggered. Clients that started
	// together would stay in lockstep, and all their requests would share one round trip.
	Spread time.Duration `json:"spread,omitempty"`
	// FollowerCommit, in OpStart, runs jraft with that option.
	FollowerCommit bool `json:"follower_commit,omitempty"`
	// Leases, in OpStart, runs jraft with LeaseReads.
	Leases bool `json:"leases,omitempty"`
	// ElectionTimeout, in OpStart, replaces the election timeout of etcd's raft, and that of dragonboat in -recovery.
	ElectionTimeout time.Duration `json:"election_timeout,omitempty"`
	// Pause, in OpLoad, is how long each client waits between two requests.
	Pause time.Duration `json:"pause,omitempty"`
	// Every, in OpLoad, makes each client send its requests at this fixed interval.
	Every time.Duration `json:"every,omitempty"`
	// Count is the number of commands or keys that OpFill writes. For OpLoad on a key-value server, it is the number of
	// distinct keys that the clients use.
	Count int `json:"count,omitempty"`
	// Bytes is the size of the state to create for OpGrow. For OpStart and OpTune, it is the rate limit of snapshot
	// transfers, in bytes per second.
	Bytes int64 `json:"bytes,omitempty"`
}

// These are the values of Request.Op.
const (
	OpStart = "start"
	OpState = "state"
	// OpLoad starts the clients, and responds after the warm-up time.
	OpLoad   = "load"
	OpRecord = "record" // starts recording latencies before OpMeasure
	// OpMeasure measures the running clients, stops them, and returns their throughput and latencies.
	OpMeasure = "measure"
	OpUsage   = "usage"
	// OpPeak returns the peak memory use since the previous OpPeak.
	OpPeak = "peak"
	// OpFlood submits commands at a fixed rate, without waiting for their results.
	OpFlood = "flood"
	// OpAlone runs a single client, which retries commands that are rejected with raft.ErrBusy.
	OpAlone = "alone"
	// OpAdd measures how long it takes to add a voter under load.
	OpAdd = "add"
	// OpCensus records which groups the process leads.
	OpCensus = "census"
	OpWeigh  = "weigh"
	// OpTrickle writes to random groups at a low, fixed rate.
	OpTrickle = "trickle"
	// OpSweep writes once to every group.
	OpSweep = "sweep"
	// OpPress puts load on just one of the process's groups.
	OpPress = "press"
	OpStop  = "stop"

	OpStatus   = "status" // answers with answer.Replica
	OpSnapshot = "snapshot"
	OpFill     = "fill"
	// OpGrow creates a large state of random bytes. System "bulk" writes a file on every member. A library
	// keeps the bytes in the memory of the member that gets the request.
	OpGrow = "grow"
	OpSum  = "sum"

	// OpAddVoter and OpRemoveVoter ask the leader to change the members.
	OpAddVoter    = "add-voter"
	OpRemoveVoter = "remove-voter"

	// OpTune sets the rate limit of snapshot transfers to request.Bytes. It also sets Snapshot.TrailingEntries so that
	// compaction keeps no extra log entries behind a snapshot.
	OpTune = "tune"
)

// Peer is one of the three members.
type Peer struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// A server's Addr has several addresses, separated by spaces. These constants are their positions.
const (
	PortMembers = iota
	PortClients
	PortMetrics // only etcd uses it
	ServerPorts
)

// Port returns one of a server's addresses, such as the address at [PortClients].
func (p Peer) Port(which int) string { return strings.Fields(p.Addr)[which] }

// MemberNumber returns 0 for the member "n1", 1 for "n2", and so on. It returns 0 for a process that is no member.
func MemberNumber(id string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(id, "n"))
	return max(0, n-1)
}
