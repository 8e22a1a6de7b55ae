package raftlog

import (
	"time"
)

// SetLease stores how long this member must refuse votes after a restart. The core's lease_reads.go explains why.
func (l *Log) SetLease(d time.Duration) { l.manager.SetLease(d) }
