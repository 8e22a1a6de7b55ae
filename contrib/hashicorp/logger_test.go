package raft

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// blockedOutput accepts nothing until it is closed.
type blockedOutput chan struct{}

func (o blockedOutput) Write(p []byte) (int, error) {
	<-o
	return len(p), nil
}

// The node logs its election, and this package logs the settings that have no effect.
func TestMemberWorksWhileItsLogOutputIsBlocked(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, output := g.found(1), make(blockedOutput)
		defer close(output)
		a.config.LogOutput, a.config.LogLevel = output, "info"
		g.restart(a)
		reloaded := a.ReloadableConfig()
		reloaded.ElectionTimeout *= 2
		require.NoError(g, a.ReloadConfig(reloaded))
		g.write(g.leader(), "x")
		g.stop()
	})
}

// The program has no node.Options.
func TestLogAdvisesNoOptionsOfTheNode(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		var log strings.Builder
		g.prepare = func(m *testMember) {
			if len(g.members) == 0 {
				m.config.LogOutput, m.config.LogLevel = &log, "info"
			}
		}
		a := g.add()
		settle()
		g.must(a.BootstrapCluster(only(a)))
		g.restart(a)
		g.write(g.leader(), "x")
		g.stop()
		require.NotRegexp(g, `Options\.|CanRewind|BootstrapIfEmpty`, log.String())
	})
}
