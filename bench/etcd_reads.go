package main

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

// etcdReads serves readers as etcd's server does: one ReadIndex at a time, for all that have come
// since the last one began.
type etcdReads struct {
	asking, next []chan error
	requests     uint64
	request      []byte
	index        uint64 // the answer to it; 0: none yet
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
