// Package core is Raft for one member of one group, as a pure machine. Its inputs say what
// happened, and one output says what to do. It has no clock, no goroutine and no randomness of its
// own, and it does no I/O: so the simulator runs exactly what production runs.
//
// # Figure 2
//
// Start here. These few functions are the paper (Ongaro and Ousterhout, 2014), and safety rests on
// them:
//
//	State
//	  currentTerm, votedFor, log     core.go:Core.tail
//	  durable before any response    promise.go:Core.promise
//	  commitIndex, lastApplied       core.go:Core.box, core.go:Core.applied
//	  nextIndex, matchIndex          follower.go:follower
//	RequestVote RPC                  vote.go:voter.byThePaper
//	AppendEntries RPC                append.go:Core.onAppendEntries
//	All servers
//	  apply what is committed        take.go:Core.dispatchCommitted
//	  follow a higher term           receive.go:Core.Receive
//	Followers
//	  time out                       candidacy.go:Core.candidacyDue
//	Candidates
//	  begin a term, ask for votes    election.go:Core.campaign
//	  win with a majority            election.go:Core.recordVote
//	Leaders
//	  send heartbeats                role.go:Core.tickLeader
//	  append commands                propose.go:Core.decide
//	  send what a follower lacks     replicate.go:Core.replicate
//	  commit with a majority         replicate.go:Core.countCommit
//
// The rest of the paper and the thesis: joint consensus in change.go, snapshots in snapshot.go,
// ReadIndex in read.go, leases in lease.go, leadership transfer in transfer.go.
//
// # What we add
//
//   - When to campaign, and who goes first: election.go has the overview.
//   - Who belongs to the group: identity.go. Whose disk can be trusted: incarnation.go.
//   - A leader that makes no progress gives way: blocked.go. A full disk: room.go.
//   - Groups in a Host rest and sleep: links.go.
//   - Members of other releases and libraries: revision.go, foreign.go.
//
// Five themes have packages of their own below this one, which can't import it: addresses, clock,
// forward, notes and observe.
//
// # Contract
//
// Any number of inputs may be given before the output is taken. The parts of an [Output] may be
// carried out in any order and concurrently: whatever depends on a write stays inside the core
// until [Core.Written] reports that write. A Core is owned by one goroutine, and only package
// member calls it. Time is a monotonic duration that the owner supplies; it must never go back.
//
// A broken invariant is a panic with an *invariant.Violation. The owner recovers it and stops this
// member alone.
package core
