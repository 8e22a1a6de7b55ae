package rafttest

import (
	"fmt"

	"github.com/jraft-go/jraft/fsm"
)

// digestsDiffer looks for equal states with different digests, which Node.Verify would report as
// diverged.
func (c *checker) digestsDiffer(first *replayRun) string {
	if _, ok := first.machine.(fsm.Digester); !ok {
		return ""
	}
	early, late, done := c.begin(), c.begin(), 0
	snapshotPoints := c.snapshotPoints()
	for i, cut := range snapshotPoints {
		c.apply(early, done, cut, 1)
		c.apply(late, done, cut, len(c.log))
		restored := c.begin()
		if err := c.restore(restored.machine, cut, c.saved[cut]); err != nil {
			return fmt.Sprintf("Restore of the snapshot at %s fails: %v", c.event(cut-1), err)
		}
		want := digestOf(pinDigest(early.machine))
		twin, afterRestore := digestOf(pinDigest(late.machine)), digestOf(pinDigest(restored.machine))
		done = append(snapshotPoints, len(c.log))[i+1]
		c.apply(early, cut, done, 1)
		held := pinDigest(late.machine)
		c.applyDuring(held, late, early, cut, done, len(c.log))
		later := digestOf(held)
		for _, other := range []struct {
			digest       *content
			what, advice string
		}{
			{twin, "differs between two state machines with the same log",
				"Write maps in the order of their keys, and leave out all that is not replicated"},
			{afterRestore, "is another one after a snapshot was restored",
				"Write only what survives Snapshot and Restore, and let Restore drop none of that"},
			{later, "changes when later entries are applied",
				"Its Saver writes while Apply continues: let Digest copy or encode all that Apply changes"},
		} {
			if want != nil && other.digest != nil && want.String() != other.digest.String() {
				return fmt.Sprintf("the digest at %s %s: %s\nNode.Verify would say that correct members have diverged. %s", c.event(cut-1), other.what,
					difference(want.String(), other.digest.String()), other.advice)
			}
		}
	}
	return ""
}

// pinDigest captures the current state of m for a digest. It returns nil if the state machine reports an error. That does
// not fail the test, because Node.Verify tolerates such errors too, by skipping the member.
func pinDigest(m fsm.StateMachine) *pinned {
	s, err := m.(fsm.Digester).Digest()
	if err != nil || s == nil {
		return nil
	}
	return &pinned{saver: s, writer: writeDigest}
}

// digestOf writes a digest that pinDigest has captured. It returns nil if the state machine reports an error.
func digestOf(p *pinned) *content {
	if p == nil {
		return nil
	}
	digest, err := p.write()
	if err != nil {
		return nil
	}
	return digest
}
