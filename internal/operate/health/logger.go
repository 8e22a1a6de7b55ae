package health

import "github.com/jraft-go/jraft/raft"

// LoggerBlocked is the Finding.Kind of the warning that a logger does not take its lines.
const LoggerBlocked = "logger-blocked"

// OfLoggers returns a warning if blockages, which names the loggers that are blocked, is not empty.
func OfLoggers(id raft.PeerID, blockages string) []Finding {
	if blockages == "" {
		return nil
	}
	return []Finding{{id, LoggerBlocked, blockages + ". The member works on, but loses the lines that don't fit into its " +
		"queue: check that the log's output, such as standard error, is being read"}}
}
