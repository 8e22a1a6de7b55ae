//go:build go1.27

package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	jraft "github.com/jraft-go/jraft/raft"
)

const (
	// commandMark is a magic prefix. A jraft command is just bytes, whereas a hashicorp/raft Log also has a Type and
	// Extensions. A command that needs these fields is encoded as commandMark, the type, the length of the extensions
	// (4 bytes), the extensions, and the data. This encoding is sent to peers, but never stored.
	commandMark = "\x00jraft/log\xf1\x9c\x07\xd4\x5e\x01"
	commandHead = len(commandMark) + 1 + 4

	// configurationMark is a magic prefix in Log.Extensions. It marks a stored entry that carries a configuration in
	// jraft's encoding.
	configurationMark = "jraft/configuration\x00"

	// logRestore is the type of the log entries that replicate a backup for [Raft.Restore]. hashicorp/raft refuses to
	// apply this type. That is intended, because a member that silently skipped the backup would diverge.
	logRestore LogType = 128
)

// packCommand encodes l as a jraft command. An ordinary command without extensions is encoded as just l.Data, so a
// program can pass the same bytes to [Raft.Apply] and to the underlying jraft node.
func packCommand(l *Log) []byte {
	if l.Type == LogCommand && len(l.Extensions) == 0 &&
		!bytes.HasPrefix(l.Data, []byte(commandMark)) {
		return l.Data
	}
	head := append([]byte(commandMark), byte(l.Type))
	head = binary.LittleEndian.AppendUint32(head, uint32(len(l.Extensions)))
	return slices.Concat(head, l.Extensions, l.Data)
}

// newLog returns a Log of type LogCommand with a copy of e's data. Stores and state machines may retain the data, and
// some modify it.
func newLog(e *jraft.Entry) *Log {
	l := &Log{Index: uint64(e.Index), Term: uint64(e.Term), AppendedAt: e.Time}
	l.Data = append(l.Data, e.Data...)
	return l
}

// unpackCommand undoes packCommand.
func unpackCommand(e *jraft.Entry) *Log {
	l := newLog(e)
	if len(l.Data) < commandHead || !bytes.HasPrefix(l.Data, []byte(commandMark)) {
		return l
	}
	head, body := l.Data[len(commandMark):], l.Data[commandHead:]
	kind, n := LogType(head[0]), binary.LittleEndian.Uint32(head[1:])
	if uint64(n) <= uint64(len(body)) && (kind == LogCommand || kind == LogBarrier) {
		l.Type, l.Extensions, l.Data = kind, append(l.Extensions, body[:n]...), body[n:]
	}
	return l
}

// configurationLog converts the configuration entry e to a hashicorp/raft Log. c is the new configuration, and before
// is the previous one. If both have the same servers, the Log has type LogNoop. jraft leaders append such
// configurations, for instance at the start of their term.
func configurationLog(e *jraft.Entry, c, before jraft.Configuration) *Log {
	l := newLog(e)
	l.Type, l.Data, l.Extensions = LogNoop, nil, append([]byte(configurationMark), e.Data...)
	if !sameServers(before, c) {
		l.Type, l.Data = LogConfiguration, EncodeConfiguration(theirConfiguration(c))
	}
	return l
}

// ourEntry converts a stored entry to a jraft entry, whichever library wrote it.
func ourEntry(l *Log) (jraft.Entry, error) {
	e := jraft.Entry{Term: jraft.Term(l.Term), Index: jraft.Index(l.Index), Time: l.AppendedAt}
	switch ours, marked := bytes.CutPrefix(l.Extensions, []byte(configurationMark)); {
	case l.Type == LogCommand, l.Type == LogBarrier:
		e.Kind, e.Data = jraft.EntryCommand, packCommand(l)
	case l.Type == logRestore:
		e.Kind, e.Data = jraft.EntryRestore, l.Data
	case l.Type != LogNoop && l.Type != LogConfiguration:
		return e, fmt.Errorf("%w: entry %d has type %v; run the library that wrote it, with "+
			"ProtocolVersion 3, until a snapshot covers it", jraft.ErrFormat, l.Index, l.Type)
	case marked:
		e.Kind, e.Data = jraft.EntryConfiguration, ours
	case l.Type == LogNoop:
		e.Kind = jraft.EntryNoop
	default:
		c, err := decodeConfiguration(l)
		if err != nil {
			return e, fmt.Errorf("the configuration in entry %d: %w", l.Index, err)
		}
		e.Kind, e.Data = jraft.EntryConfiguration, jraft.EncodeConfiguration(c)
	}
	e.Encode(make([]byte, 0, jraft.FrameHead+len(e.Data)))
	return e, nil
}
