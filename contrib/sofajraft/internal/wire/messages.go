package wire

import "google.golang.org/protobuf/encoding/protowire"

// Code is the code of an [Error], as in com.alipay.sofa.jraft.error.RaftError.
type Code int32

// These are the error codes of sofa-jraft that this module uses.
const (
	OK        Code = 0
	Exception Code = -1
	Request   Code = 1000 // the request is invalid
	Again     Code = 1002
	Internal  Code = 1004
	NoLeader  Code = 1008 // the member does not lead
	Busy      Code = 1009
	NotFound  Code = 1012 // no such group or member
	IO        Code = 1014
	Invalid   Code = 1015
	Forbidden Code = 1016
	CatchUp   Code = 10003
)

// The kinds of entries.
const (
	typeNoop          = 1
	typeCommand       = 2
	typeConfiguration = 3
)

// PingRequest is answered with an [Error]. sofa-jraft sends it before the first call on a
// connection.
type PingRequest struct{ SentMS int64 }

// Error is the response to some requests, and a field of the other responses. sofa-jraft calls it ErrorResponse.
type Error struct {
	Code Code
	Text string
}

// RequestVoteRequest asks for a vote or a pre-vote.
type RequestVoteRequest struct {
	Group, Server, Peer             string // Server is the sender, and Peer the receiver
	Term, LastLogTerm, LastLogIndex int64
	PreVote                         bool
}

// RequestVoteResponse is the response to a [RequestVoteRequest]. Term is the voter's term.
type RequestVoteResponse struct {
	Term    int64
	Granted bool
	Error   *Error
}

// AppendEntriesRequest replicates entries. Without entries, it is a heartbeat if Data is nil, and a probe if Data is
// empty but not nil.
type AppendEntriesRequest struct {
	Group, Server, Peer             string
	Term, PrevLogTerm, PrevLogIndex int64
	Entries                         []EntryMeta
	Committed                       int64
	Data                            []byte // the concatenated data of all entries
}

// EntryMeta describes an entry.
type EntryMeta struct {
	Term                  int64
	Type                  int32
	Peers                 []string
	DataLen               *int64
	OldPeers              []string
	Checksum              *int64
	Learners, OldLearners []string
}

// AppendEntriesResponse is the response to an [AppendEntriesRequest]. Term is the follower's term.
type AppendEntriesResponse struct {
	Term         int64
	Success      bool
	LastLogIndex *int64
	Error        *Error
}

// TimeoutNowRequest asks a follower to take over.
type TimeoutNowRequest struct {
	Group, Server, Peer string
	Term                int64
}

// Response is the answer to [TimeoutNowRequest] and [InstallSnapshotRequest].
type Response struct {
	Term    int64
	Success bool
	Error   *Error
}

// InstallSnapshotRequest asks a follower to download and install a snapshot. The follower responds only when it has
// finished.
type InstallSnapshotRequest struct {
	Group, Server, Peer string
	Term                int64
	Meta                SnapshotMeta
	// URI is where the follower downloads the snapshot. It has the form remote://host:port/id.
	URI string
}

// SnapshotMeta describes a snapshot.
type SnapshotMeta struct {
	LastIndex, LastTerm                    int64
	Peers, OldPeers, Learners, OldLearners []string
}

// GetFileRequest asks for a part of a file of a snapshot, or for its [SnapshotTable].
type GetFileRequest struct {
	Reader        int64
	Name          string
	Count, Offset int64
	ReadPartly    *bool
}

// GetFileResponse carries a part of a file. Read is -1 for the last part.
type GetFileResponse struct {
	EOF   bool
	Data  []byte
	Read  *int64
	Error *Error
}

// TableName is the special file name that a follower requests to get the list of a snapshot's files, a [SnapshotTable].
const TableName = "__raft_snapshot_meta"

// SnapshotTable lists the files of a snapshot.
type SnapshotTable struct {
	Meta  *SnapshotMeta
	Files []File
}

// File is a file of a snapshot.
type File struct {
	Name string
	Meta *FileMeta
}

// FileMeta is the metadata that a Java state machine attaches to a snapshot file.
type FileMeta struct {
	User     []byte
	Source   *int64
	Checksum string
}

// ReadIndexRequest asks the leader for the index to read at.
type ReadIndexRequest struct {
	Group, Server string
	Contexts      [][]byte
	Peer          string
	// ReadOnly selects how the leader confirms the read. If it is 1, the leader may rely on its lease.
	ReadOnly *int64
}

// ReadIndexResponse is the response to a [ReadIndexRequest].
type ReadIndexResponse struct {
	Index   int64
	Success bool
	Error   *Error
}

func (m *PingRequest) fields(c *coder) {
	if !c.decodes {
		c.putVarint(1, uint64(m.SentMS))
	} else if c.parsed(1, protowire.VarintType) { // not required, because sofa-jraft accepts a ping without the time
		m.SentMS = int64(c.varint)
	}
}

func (m *Error) fields(c *coder) {
	c.int32(1, (*int32)(&m.Code))
	c.optString(2, &m.Text)
}

func (m *RequestVoteRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Server)
	c.string(3, &m.Peer)
	c.int64(4, &m.Term)
	c.int64(5, &m.LastLogTerm)
	c.int64(6, &m.LastLogIndex)
	c.bool(7, &m.PreVote)
}

func (m *RequestVoteResponse) fields(c *coder) {
	c.int64(1, &m.Term)
	c.bool(2, &m.Granted)
	optional(c, 99, &m.Error)
}

func (m *AppendEntriesRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Server)
	c.string(3, &m.Peer)
	c.int64(4, &m.Term)
	c.int64(5, &m.PrevLogTerm)
	c.int64(6, &m.PrevLogIndex)
	repeated(c, 7, &m.Entries)
	c.int64(8, &m.Committed)
	c.optBytes(9, &m.Data)
}

func (m *EntryMeta) fields(c *coder) {
	c.int64(1, &m.Term)
	c.int32(2, &m.Type)
	c.strings(3, &m.Peers)
	c.optInt64(4, &m.DataLen)
	c.strings(5, &m.OldPeers)
	c.optInt64(6, &m.Checksum)
	c.strings(7, &m.Learners)
	c.strings(8, &m.OldLearners)
}

func (m *AppendEntriesResponse) fields(c *coder) {
	c.int64(1, &m.Term)
	c.bool(2, &m.Success)
	c.optInt64(3, &m.LastLogIndex)
	optional(c, 99, &m.Error)
}

func (m *TimeoutNowRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Server)
	c.string(3, &m.Peer)
	c.int64(4, &m.Term)
}

func (m *Response) fields(c *coder) {
	c.int64(1, &m.Term)
	c.bool(2, &m.Success)
	optional(c, 99, &m.Error)
}

func (m *InstallSnapshotRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Server)
	c.string(3, &m.Peer)
	c.int64(4, &m.Term)
	c.message(5, &m.Meta)
	c.string(6, &m.URI)
}

func (m *SnapshotMeta) fields(c *coder) {
	c.int64(1, &m.LastIndex)
	c.int64(2, &m.LastTerm)
	c.strings(3, &m.Peers)
	c.strings(4, &m.OldPeers)
	c.strings(5, &m.Learners)
	c.strings(6, &m.OldLearners)
}

func (m *GetFileRequest) fields(c *coder) {
	c.int64(1, &m.Reader)
	c.string(2, &m.Name)
	c.int64(3, &m.Count)
	c.int64(4, &m.Offset)
	c.optBool(5, &m.ReadPartly)
}

func (m *GetFileResponse) fields(c *coder) {
	c.bool(1, &m.EOF)
	c.requiredBytes(2, &m.Data)
	c.optInt64(3, &m.Read)
	optional(c, 99, &m.Error)
}

func (m *SnapshotTable) fields(c *coder) {
	optional(c, 1, &m.Meta)
	repeated(c, 2, &m.Files)
}

func (m *File) fields(c *coder) {
	c.string(1, &m.Name)
	optional(c, 2, &m.Meta)
}

func (m *FileMeta) fields(c *coder) {
	c.optBytes(1, &m.User)
	c.optInt64(2, &m.Source)
	c.optString(3, &m.Checksum)
}

func (m *ReadIndexRequest) fields(c *coder) {
	c.string(1, &m.Group)
	c.string(2, &m.Server)
	c.byteStrings(3, &m.Contexts)
	c.optString(4, &m.Peer)
	c.optInt64(5, &m.ReadOnly)
}

func (m *ReadIndexResponse) fields(c *coder) {
	c.int64(1, &m.Index)
	c.bool(2, &m.Success)
	optional(c, 99, &m.Error)
}
