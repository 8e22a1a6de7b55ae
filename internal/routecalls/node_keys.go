package routecalls

import (
	"crypto/sha256"
	"fmt"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/engine/calls"
	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/node"
)

// This file finds the table of keys that a command of a node.Node belongs in.

// Keyed is a state machine that has a table of keys of its own, as one of package typed does.
type Keyed interface {
	// LacksKey reports whether cmd is a command of the application without a key. isOwn is false if package typed has not
	// encoded cmd, which may then be meant for a wrapping state machine.
	LacksKey(cmd []byte) (lacks, isOwn bool)
	// WithKey returns such a command with the key.
	WithKey(cmd []byte, key Key) []byte
	// KeyRefusal returns nil if the result of Apply shows that a command has run, now or earlier with its key.
	KeyRefusal(value any) error
}

func keyedOf(n *node.Node) Keyed { return extension.Find[Keyed](n.StateMachine()) }

// keys is one of a member's tables of keys: that of its state machine, or if that is nil, that of node.OnceByKey.
type keys struct {
	node    *node.Node
	machine Keyed
}

// KeysOf returns the table of keys of the state machine m, which n runs.
func KeysOf(n *node.Node, m Keyed) Target { return keys{n, m} }

// keysFor returns the table for a command, and whether the command needs the request's key.
func (r *Request) keysFor(n *node.Node, cmd []byte, session *message.Session) (keys, bool) {
	if session != nil || len(cmd) == 0 || !r.HasKey() {
		return keys{}, false
	}
	if m := keyedOf(n); m != nil {
		if lacks, isOwn := m.LacksKey(cmd); lacks || isOwn {
			return keys{n, m}, lacks
		}
	}
	return keys{node: n}, true
}

// KeyTable implements [Target]. The table stays the same across a restart of the member within its Host.
func (k keys) KeyTable() Table {
	if host, group := handle.Open(k.node).Place(); host != nil {
		return Table{Owner: host, Group: string(group), IsPlain: k.machine == nil}
	}
	return Table{Owner: k.node, IsPlain: k.machine == nil}
}

// CheckRetry implements [Target].
func (k keys) CheckRetry() error {
	if name := handle.Open(k.node).Foreign(); name != "" && k.machine == nil {
		return fmt.Errorf("%w: %s has no keys; if the route may run twice, wrap it in service.Idempotent", callerr.ErrKeyIgnored, name)
	}
	return nil
}

// add returns the command with the key, which it may also put into the options.
func (k keys) add(cmd []byte, o *calls.CommandOptions, key Key) []byte {
	if k.machine != nil {
		return k.machine.WithKey(cmd, key)
	}
	if handle.Open(k.node).Foreign() == "" {
		sum := sha256.Sum256(cmd)
		if key.request != nil {
			sum = *key.request
		}
		o.Session = message.KeyedSession(key.Text, key.Expires)
		o.Session.Request = message.RequestHash(key.Text, append(key.Caller[:], sum[:]...))
	}
	return cmd
}

// refusal returns an error if the result of a command shows that it has not run.
func (k keys) refusal(value any) error {
	if k.machine == nil {
		return nil
	}
	return k.machine.KeyRefusal(value)
}
