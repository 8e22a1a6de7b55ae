package clusterhealth

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// KindKept identifies the warning that a decommissioned process still stores replicas of deleted groups.
const KindKept = "kept"

// KeptAdvice warns that a decommissioned process still stores a replica of a deleted group. Callers prefix it with the
// name of the process.
const KeptAdvice = "is retired, and keeps its replica of a deleted or replaced group, which may have acknowledged " +
	"writes that no other group has. To read them, stop the process, and run your program with " +
	"\"inspect state DIR --group ID\". To discard them, empty its data directory once it is drained, or call " +
	"Host.Remove there"

// judgeKept adds a warning for each process that keeps replicas of deleted groups.
func (j *viewBuilder) judgeKept() {
	for _, p := range j.Processes {
		r := j.reports[p.ID]
		if r == nil || len(r.Kept) == 0 {
			continue
		}
		f := adminjson.HostFinding{Groups: len(r.Kept),
			Finding: newFinding(p.ID, KindKept, "%s. It keeps %s", KeptAdvice, health.Some(r.Kept, len(r.Kept)))}
		for _, id := range r.Kept[:min(len(r.Kept), health.MaxExamples)] {
			name, _ := j.stray(id)
			f.Examples = append(f.Examples, raft.GroupID(name))
		}
		// Replace the usual advice to empty a decommissioned process's data directory, which could lose data here.
		j.Health.Warnings = append(slices.DeleteFunc(j.Health.Warnings, func(w adminjson.HostFinding) bool {
			return w.Member == p.ID && w.Kind == kindRetired
		}), f)
	}
}
