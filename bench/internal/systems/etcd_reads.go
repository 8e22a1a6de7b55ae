package systems

import (
	"bytes"
	"encoding/binary"

	eraft "go.etcd.io/raft/v3"
)

func (s *etcd) read() error {
	done := etcdCalls.Get().(chan error)
	defer etcdCalls.Put(done)
	s.enqueue(func(in *etcdInbox) { in.readers = append(in.readers, done) })
	return <-done
}

// etcdReads batches reads as etcd's server does. One ReadIndex request is in flight at a time, and it serves all
// readers that have arrived since the previous request began.
type etcdReads struct {
	asking, next []chan error
	requests     uint64
	request      []byte
	// index is the read index for the current request, or 0 until raft has returned it.
	index uint64
}

func (r *etcdReads) advance(raft *eraft.RawNode, answers []eraft.ReadState) {
	for _, a := range answers {
		if bytes.Equal(a.RequestCtx, r.request) {
			r.index = a.Index
		}
	}
	if r.index != 0 && raft.BasicStatus().Applied >= r.index {
		r.answer(nil)
	}
	if len(r.asking) == 0 && len(r.next) > 0 {
		r.requests++
		r.asking, r.next, r.request = r.next, r.asking, binary.AppendUvarint(nil, r.requests)
		raft.ReadIndex(r.request)
	}
}

func (r *etcdReads) answer(err error) {
	for _, done := range r.asking {
		done <- err
	}
	r.asking, r.request, r.index = r.asking[:0], nil, 0
}
