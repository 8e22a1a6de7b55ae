package typed

import (
	"reflect"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// The methods in this file let package rafttest see what a command changes. It reaches them through a type assertion,
// and never calls them on the state machine of a running member.

// TypedWatchMaps registers f to be called for each [Map] entry that the next command reads or writes. f gets the Map's
// field path in the state, such as ".Users", the key, and a pointer to the value; see [pack.Watcher].
func (m probe) TypedWatchMaps(f func(field string, key, value any, write bool)) {
	for _, index := range m.app.state.maps {
		v := fieldOf(m.state, index)
		if v.Kind() == reflect.Map {
			continue
		}
		field := ""
		for depth := range index {
			field += "." + m.app.state.goType.FieldByIndex(index[:depth+1]).Name
		}
		pack.TableIn(v).Watch(func(key string, value any, write bool) {
			f(field, pack.KeyOf(v.Type(), key), value, write)
		})
	}
}

// TypedStoredCopy deep-copies a [Map] value by encoding and decoding it; see [pack.StoredCopy]. The argument must be a
// pointer obtained through TypedWatchMaps.
func (m probe) TypedStoredCopy(value any) (any, error) { return pack.StoredCopy(value) }

// TypedRefused reports whether a result of Apply encodes an error from the application's command handler.
func (m probe) TypedRefused(value any) bool {
	reply, _ := value.([]byte)
	return len(reply) > 0 && reply[0] == replyRefusal
}

// TypedStateSaver is like Snapshot, but omits the idempotency keys, which even failed commands store. Package rafttest
// uses it to check that a failed command has changed nothing else.
func (m probe) TypedStateSaver() (fsm.Saver, error) {
	if m.app.state.savesItself {
		return m.state.(snapshotter).Snapshot()
	}
	state, err := snapshots(m).capture(pack.OmitZero)
	state.check = nil
	return state, err
}
