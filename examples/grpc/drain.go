package main

import (
	"context"
	"log"
	"time"

	"google.golang.org/grpc/health"

	"github.com/jraft-go/jraft/node"
)

// drain sends the clients to another member, and returns when their calls have ended.
func drain(s *service, probes *health.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	if status := s.node.Status(); status.Role == node.Leader && len(status.Configuration.Voters) > 1 {
		if _, err := s.node.TransferLeadership(ctx, ""); err != nil {
			log.Print("stopping without a successor: ", err)
		}
	}
	probes.Shutdown()
	time.Sleep(time.Second) // go on serving until the clients have noticed
	s.gate.Lock()
}
