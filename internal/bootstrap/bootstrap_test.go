package bootstrap

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type socket string

func (s socket) Addr() string { return string(s) }

type memory struct {
	socket
	InMemory
}

type translator struct {
	socket
	library string
}

func (t translator) Library() string { return t.library }

func TestDefaultAllowsOnlyAGroupOnOneMachine(t *testing.T) {
	const local, remote = socket("127.0.0.1:1"), socket("192.0.2.1:1")
	for name, c := range map[string]struct {
		transport Transport
		peers     []string
		isAllowed bool
	}{
		"loopback":                     {local, []string{"localhost:2", "[::1]:3", "127.0.0.2:4"}, true},
		"in memory":                    {memory{socket: remote}, []string{"n2:1"}, true},
		"another library":              {translator{remote, "other"}, []string{"n2:1"}, true},
		"a translator without library": {translator{remote, ""}, nil, false},
		"one remote peer":              {local, []string{"localhost:2", "n3:1"}, false},
		"a placeholder in Peers":       {remote, []string{"localhost:0"}, false},
		"all interfaces":               {socket(":1"), []string{"localhost:1"}, false},
		"a custom dialer's address":    {local, []string{"pipe"}, false},
		"no address":                   {socket(""), nil, false},
	} {
		facts := FactsOf(Default, c.transport, c.peers)
		require.Equal(t, c.isAllowed, facts.IsAllowed(), name)

		facts.HadLog = true
		require.False(t, facts.IsAllowed(), name)
		facts.Mode = IfEmpty
		require.True(t, facts.IsAllowed(), name)
		require.False(t, FactsOf(Never, c.transport, c.peers).IsAllowed(), name)
	}
}
