package health

import "github.com/jraft-go/jraft/raft"

// LoggerBlocked is the Finding.Kind of the warning that a logger does not take its lines.
const LoggerBlocked = "logger-blocked"

// OfLogger returns a warning if the member's logger is blocked.
func OfLogger(id raft.PeerID, isBlocked bool) []Finding {
	if !isBlocked {
		return nil
	}
	return []Finding{{id, LoggerBlocked, "the logger is blocked or too slow. The member works on, but loses the lines that " +
		"don't fit into its queue: check that the log's output, such as standard error, is being read"}}
}
