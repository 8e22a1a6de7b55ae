package apply

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// sessionsVersion is the first byte of the encoded client session table in a snapshot. The sessions follow, the least
// recently used first. Numbers are unsigned varints unless noted. The snapshot store adds checksums.
//
//	session   id (16 characters), highest sequence number that the client has acknowledged,
//	          number of commands, the commands
//	command   sequence number minus the acknowledged one, checksum (uint32, little endian),
//	          index, term, length of the result, result
const sessionsVersion = 1

// keysVersion replaces sessionsVersion once the group uses its table of idempotency keys. That table then precedes the
// sessions: a byte that is 1 if it has had expiring keys, and the keys in the format of package keytable.
const keysVersion = 2

// requestsVersion replaces keysVersion once a key has had the hash of a request. The layout is the same.
const requestsVersion = 3

// pipelinesVersion precedes a table of any other version, or an empty one, once the log has had a command of a pipeline.
const pipelinesVersion = 4

// encode returns the session table in the form that snapshots store, or nil if there are no sessions.
func (t *sessions) encode() []byte { return t.pin().encode() }

// pinnedSessions is a view of the session table that later commands don't change. The zero value is an empty table.
type pinnedSessions struct {
	// keys is nil until the group uses its table of keys. Encoding the keys takes about keyBytes.
	keys       *keytable.Saved
	keyBytes   int
	version    byte
	usesExpiry byte
	// sessions is already encoded, because commands change the sessions in place.
	sessions    []byte
	hadPipeline bool
}

// pin takes a time that does not depend on the number of keys.
func (t *sessions) pin() pinnedSessions {
	p := pinnedSessions{sessions: t.encodeSessions(), hadPipeline: t.hadPipeline}
	if table := &t.keys.table; t.keys.used {
		p.keys, p.keyBytes, p.version = new(table.Save()), table.Bytes(), keysVersion
		if t.keys.hadRequest {
			p.version = requestsVersion
		}
		if table.UsesExpiry() {
			p.usesExpiry = 1
		}
	}
	return p
}

func (p pinnedSessions) encode() []byte {
	var head []byte
	if p.hadPipeline {
		head = []byte{pipelinesVersion}
	}
	switch {
	case p.keys == nil && len(p.sessions) == 0:
		return head
	case p.keys == nil:
		return append(append(head, sessionsVersion), p.sessions...)
	}
	buffer := bytes.NewBuffer(append(head, p.version, p.usesExpiry))
	buffer.Grow(p.keyBytes + len(p.sessions))
	w := bufio.NewWriter(buffer)
	p.keys.Write(w)
	_ = w.Flush() // a bytes.Buffer never fails
	return append(buffer.Bytes(), p.sessions...)
}

func (t *sessions) encodeSessions() []byte {
	b := make([]byte, 0, len(t.byID)*32+t.answers*24+t.bytes)
	for e := t.order.Front(); e != nil; e = e.Next() {
		s := e.Value.(*session)
		b = append(b, s.id...)
		b = binary.AppendUvarint(b, s.answered)
		b = binary.AppendUvarint(b, uint64(len(s.answers)))
		for i := range s.answers {
			a := &s.answers[i]
			b = binary.AppendUvarint(b, a.number-s.answered)
			b = binary.LittleEndian.AppendUint32(b, a.sum)
			b = binary.AppendUvarint(b, uint64(a.at.Index))
			b = binary.AppendUvarint(b, uint64(a.at.Term))
			b = binary.AppendUvarint(b, uint64(len(a.result.encoding())))
			b = append(b, a.result.encoding()...)
		}
	}
	return b
}

// decodeSessions decodes the client session table of a snapshot. All errors wrap [raft.ErrCorrupt], except the error
// for an unknown format version.
func decodeSessions(b []byte, limits SessionLimits) (*sessions, error) {
	t := newSessions(limits)
	b, t.hadPipeline = bytes.CutPrefix(b, []byte{pipelinesVersion})
	if len(b) == 0 {
		return t, nil
	}
	if b[0] < sessionsVersion || b[0] > pipelinesVersion {
		return nil, format.Version("the table of sessions", uint32(b[0]), pipelinesVersion)
	}
	d := decoder{rest: b[1:], bad: b[0] == pipelinesVersion}
	if b[0] >= keysVersion {
		t.keys.decode(&d)
		t.keys.hadRequest = b[0] == requestsVersion
	}
	for len(d.rest) > 0 && !d.bad {
		s := &session{id: raft.SessionID(d.bytes(message.SessionIDBytes)), answered: d.number()}
		last := s.answered
		for n := d.number(); n > 0 && !d.bad; n-- {
			a := answer{number: s.answered + d.number()}
			if sum := d.bytes(4); !d.bad {
				a.sum = binary.LittleEndian.Uint32(sum)
			}
			a.at = raft.LogID{Index: raft.Index(d.number()), Term: raft.Term(d.number())}
			a.result = encodedResult(bytes.Clone(d.bytes(d.number())))
			d.bad = d.bad || a.number <= last || a.number-s.answered > windowOf(t.hadPipeline) || a.at.Index == 0
			last = a.number
			s.answers = append(s.answers, a)
			t.bytes += a.result.bytes()
		}
		t.count(s, +1)
		d.bad = d.bad || t.byID[s.id] != nil || len(t.byID) == limits.Sessions
		t.add(s)
	}
	if d.bad {
		return nil, fmt.Errorf("%w: the sessions of a snapshot are malformed",
			raft.ErrCorrupt)
	}
	return t, nil
}

func (k *keys) decode(d *decoder) {
	usesExpiry := d.number()
	source := bytes.NewReader(d.rest)
	r := bufio.NewReader(source)
	table, err := keytable.Read(r, usesExpiry == 1)
	k.table, k.used = table, true
	d.rest, d.bad = d.rest[len(d.rest)-source.Len()-r.Buffered():], d.bad || err != nil || usesExpiry > 1
}

// decoder reads an encoded session table. After malformed input it sets bad, and returns only zero values.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.rest, d.bad = nil, true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.rest, d.bad = nil, true
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}
