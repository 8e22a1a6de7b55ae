// Package readindex keeps the linearizable reads that wait for a read index (§8, thesis §6.4).
//
// A read index is a commit index that covers every write that was acknowledged before the read began. A leader must first
// confirm that it still leads, with heartbeats that it sends after the read has arrived. It keeps its own reads and its
// followers' requests in a [Queue] meanwhile. A follower keeps its reads in a [Requester], which decides when to ask the
// leader for an index, and which reads a reply answers.
//
// Both types follow one rule: a round of heartbeats or a request answers only the reads that began before it was sent.
// Later reads need another round or request, which is pipelined; see [forward.AfterPause].
//
// The package sends nothing, and knows neither the log nor the voters. The core's paper_reads.go sends the messages, counts
// the quorum, and supplies the indexes. It discards both types when the role or the leader changes.
package readindex
