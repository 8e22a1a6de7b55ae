package node

import (
	"log/slog"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/logs"
)

// guardLogger keeps the logger in n.opts from blocking the member.
func (n *Node) guardLogger() {
	given := n.opts.Logger
	n.opts.Logger, n.logGuard = logs.Guarded(given, "the member's logger")
	// Only the handler of contrib/hashicorp has this method. That module logs from the member's stores, and can't import
	// package logs.
	if h, ok := given.Handler().(interface{ UseGuardedLogger(*slog.Logger) }); ok {
		h.UseGuardedLogger(logs.Lasting(n.opts.Logger))
	}
}

// loggerBlockages names the blocked ones among the loggers of the member, its transport, its stores and the package that
// runs it. It returns "" if none is blocked.
func (n *Node) loggerBlockages() string {
	transport := logs.GuardOf(n.opts.Transport)
	if h := n.host; h != nil {
		return logs.Blockages(h.runtime.LogQueue(), h.logGuard, transport, handle.Open(h).RunnersLog.Load())
	}
	return logs.Blockages(nil, n.logGuard, transport, logs.GuardOf(n.opts.Store), logs.GuardOf(n.opts.Snapshots),
		handle.Open(n).RunnersLog.Load())
}
