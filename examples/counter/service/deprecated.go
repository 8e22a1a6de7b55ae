package service

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// The first version of this example wrote JSON, and deduplicated increments itself. This file still reads that format,
// because a state machine must always understand everything that its logs and snapshots may contain.

// jsonState is the snapshot format of this example's first version, which deduplicated commands itself. Once a counter
// has applied a command in the old JSON format, its snapshots include a jsonState, because a duplicate of that command
// may still follow in the log.
type jsonState struct {
	Total    int64                  `json:"total"`
	Sessions map[string]jsonSession `json:"sessions"`
}

type jsonSession struct {
	Seq uint64 `json:"seq"` // the sequence number of the client's last increment
}

func isJSON(b []byte) bool { return len(b) > 0 && b[0] == '{' }

// decodeJSON returns the delta of a JSON command, and records its sequence number. It rejects a duplicate.
func (c *Counter) decodeJSON(b []byte) (delta int64, err error) {
	var command struct {
		Client string
		Seq    uint64
		Delta  int64
	}
	if err := json.Unmarshal(b, &command); err != nil {
		return 0, err
	}
	if c.earlier == nil || c.earlier.Sessions == nil {
		c.earlier = &jsonState{Sessions: map[string]jsonSession{}}
	}
	if command.Seq != c.earlier.Sessions[command.Client].Seq+1 {
		return 0, errors.New("not the client's next increment")
	}
	c.earlier.Sessions[command.Client] = jsonSession{command.Seq}
	return command.Delta, nil
}

// snapshotWithJSON returns a snapshot that has the legacy deduplication state. The JSON comes after the counter's value,
// so that programs which read only the value ignore it.
func (c *Counter) snapshotWithJSON() []byte {
	total := c.machine.total.Load()
	// Marshal can't fail for these types.
	b, _ := json.Marshal(jsonState{total, c.earlier.Sessions})
	return fmt.Appendf(nil, "%d\n%s", total, b)
}

// splitSnapshot returns the counter as a decimal number, and the legacy state if there is one. A snapshot may have the
// number, the legacy JSON state, or the number followed by the JSON.
func splitSnapshot(b []byte) (number []byte, earlier *jsonState, err error) {
	at := bytes.IndexByte(b, '{')
	if at < 0 {
		return b, nil, nil
	}
	earlier = &jsonState{}
	err = json.Unmarshal(b[at:], earlier)
	return fmt.Append(nil, earlier.Total), earlier, err
}
