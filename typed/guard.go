package typed

import (
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// This file connects package schema, which guards upgrades, to the member and to rafttest.

// warnUnguarded is the health warning about a program that exceeds the guard's limits. See docs/FINDINGS.md.
const warnUnguarded = "unguarded"

// CheckProgram implements bridge.Machine.
func (m describer) CheckProgram(c *raft.Configuration) error { return m.app.catalog.CheckProgram(c) }

// ShortSchema implements bridge.Machine.
func (m describer) ShortSchema() string { return m.app.catalog.Short() }

// TypedSketch implements bridge.Probe.
func (m describer) TypedSketch(earlier string) (sketch string, unguarded error) {
	return m.app.catalog.Sketch(), m.app.catalog.CheckGuard([]raft.Schema{{Data: earlier}})
}

func (m *machine) guardWarnings() []bridge.Warning {
	if err := m.gate.Group().Unguarded; err != nil {
		return []bridge.Warning{{Kind: warnUnguarded, Text: err.Error()}}
	}
	return nil
}
