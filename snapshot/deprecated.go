package snapshot

import "github.com/jraft-go/jraft/raft"

// ChunkBytes is the size of the chunks in which [Files] verifies and installs a file.
//
// Deprecated: A store chooses its own chunks, within [MaxReplyBytes].
const ChunkBytes = chunkBytes

// MaxNameBytes is the limit for the name of a file in a snapshot.
//
// Deprecated: [Writer].AddFile checks names.
const MaxNameBytes = maxNameBytes

// ValidName returns an error if a file in a snapshot must not have that name.
//
// Deprecated: [Writer].AddFile checks names.
func ValidName(name string) error { return validName(name) }

// Reception is a snapshot being installed from another member.
//
// Deprecated: Use [Installation].
type Reception interface {
	// Next returns the next chunk request to send, like [Installation].NextRequest.
	Next() (request []byte, ok bool)
	// Got processes the reply to a chunk request, like [Installation].HandleReply.
	Got(request, reply []byte) error
	// Lost records that a chunk request got no reply and must be repeated, like [Installation].Retry.
	Lost(request []byte)
	// Err returns why the reception has failed, or nil.
	Err() error
	// Bytes returns how much of the content is stored locally.
	Bytes() int64
	// Total returns the size of the content.
	Total() int64
	// Done reports whether all content is stored locally.
	Done() bool
	// Commit publishes the snapshot once it is Done.
	Commit() (raft.SnapshotMeta, error)
	// Close ends the reception, and keeps the received chunks for the next attempt.
	Close() error
	// Abandon ends the reception, and discards the received chunks.
	Abandon() error
}

// Receive starts or resumes the installation of another member's snapshot.
//
// Deprecated: Use [Files.Install].
func (f *Files) Receive(meta raft.SnapshotMeta) (Reception, error) {
	in, err := f.Install(meta)
	if err != nil {
		return nil, err
	}
	return reception{in.(*installation)}, nil
}

type reception struct{ *installation }

func (r reception) Next() ([]byte, bool)            { return r.NextRequest() }
func (r reception) Got(request, reply []byte) error { return r.HandleReply(request, reply) }
func (r reception) Lost(request []byte)             { r.Retry(request) }
func (r reception) Total() int64                    { return r.meta.Bytes }

func (r reception) Abandon() error {
	// Pretend that the disk failed, so that Close deletes the received chunks.
	r.diskFailed = true
	return r.Close()
}
