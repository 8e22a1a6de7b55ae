package node

import (
	"log/slog"

	"github.com/jraft-go/jraft/internal/logs"
)

// guardLogger keeps the logger in n.opts from blocking the member.
func (n *Node) guardLogger() {
	given := n.opts.Logger
	n.opts.Logger, n.logGuard = logs.Guarded(given)
	// Only the handler of contrib/hashicorp has this method. That module logs from the member's stores, and can't import
	// package logs.
	if h, ok := given.Handler().(interface{ UseGuardedLogger(*slog.Logger) }); ok {
		h.UseGuardedLogger(logs.Lasting(n.opts.Logger))
	}
}
