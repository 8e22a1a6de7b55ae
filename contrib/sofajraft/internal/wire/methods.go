package wire

import (
	"reflect"
	"strings"
)

// The gRPC path of a call is the Java class name of its request, followed by /_call.
const (
	memberPrefix = "/com.alipay.sofa.jraft.rpc.RpcRequests$"
	cliPrefix    = "/com.alipay.sofa.jraft.rpc.CliRequests$"
	pathEnd      = "/_call"
)

// Method describes an RPC of sofa-jraft: its gRPC path, and the types of its request and response.
type Method struct {
	Path     string
	request  reflect.Type
	response reflect.Type
}

// NewRequest returns an empty request.
func (m *Method) NewRequest() Message { return reflect.New(m.request).Interface().(Message) }

// NewResponse returns an empty response.
func (m *Method) NewResponse() Message { return reflect.New(m.response).Interface().(Message) }

func method[Request, Response any](prefix, name string) *Method {
	return &Method{prefix + name + pathEnd, reflect.TypeFor[Request](), reflect.TypeFor[Response]()}
}

// The calls between members.
var (
	Ping        = method[PingRequest, Error](memberPrefix, "PingRequest")
	RequestVote = method[RequestVoteRequest, RequestVoteResponse](memberPrefix,
		"RequestVoteRequest")
	AppendEntries = method[AppendEntriesRequest, AppendEntriesResponse](memberPrefix,
		"AppendEntriesRequest")
	InstallSnapshot = method[InstallSnapshotRequest, Response](memberPrefix, "InstallSnapshotRequest")
	GetFile         = method[GetFileRequest, GetFileResponse](memberPrefix, "GetFileRequest")
	TimeoutNow      = method[TimeoutNowRequest, Response](memberPrefix, "TimeoutNowRequest")
	ReadIndex       = method[ReadIndexRequest, ReadIndexResponse](memberPrefix, "ReadIndexRequest")
)

// The calls of CliService.
var (
	GetLeader      = method[LeaderRequest, LeaderResponse](cliPrefix, "GetLeaderRequest")
	GetPeers       = method[PeersRequest, PeersResponse](cliPrefix, "GetPeersRequest")
	AddPeer        = method[AddPeerRequest, ChangeResponse](cliPrefix, "AddPeerRequest")
	RemovePeer     = method[RemovePeerRequest, ChangeResponse](cliPrefix, "RemovePeerRequest")
	ChangePeers    = method[ChangePeersRequest, ChangeResponse](cliPrefix, "ChangePeersRequest")
	AddLearners    = method[AddLearnersRequest, ChangeResponse](cliPrefix, "AddLearnersRequest")
	RemoveLearners = method[RemoveLearnersRequest, ChangeResponse](cliPrefix, "RemoveLearnersRequest")
	ResetLearners  = method[ResetLearnersRequest, ChangeResponse](cliPrefix, "ResetLearnersRequest")
	TransferLeader = method[TransferRequest, Error](cliPrefix, "TransferLeaderRequest")
	TakeSnapshot   = method[SnapshotRequest, Error](cliPrefix, "SnapshotRequest")
)

// Methods maps each gRPC path to its Method.
var Methods = byPath(Ping, RequestVote, AppendEntries, InstallSnapshot, GetFile, TimeoutNow,
	ReadIndex, GetLeader, GetPeers, AddPeer, RemovePeer, ChangePeers, AddLearners, RemoveLearners,
	ResetLearners, TransferLeader, TakeSnapshot)

func byPath(all ...*Method) map[string]*Method {
	methods := map[string]*Method{}
	for _, m := range all {
		methods[m.Path] = m
	}
	return methods
}

// GroupOf returns the group that a request is for.
func GroupOf(request Message) string {
	return reflect.ValueOf(request).Elem().FieldByName("Group").String()
}

// Name returns the name of the request, such as AppendEntriesRequest.
func (m *Method) Name() string {
	return strings.TrimSuffix(m.Path[strings.IndexByte(m.Path, '$')+1:], pathEnd)
}

// Refuse returns a response that has only an error.
func (m *Method) Refuse(code Code, text string) Message {
	e := &Error{Code: code, Text: text}
	response := reflect.New(m.response)
	if _, ok := response.Interface().(*Error); ok {
		return e
	}
	response.Elem().FieldByName("Error").Set(reflect.ValueOf(e))
	return response.Interface().(Message)
}

// ErrorOf returns the error in a response, or nil if there is none.
func ErrorOf(response Message) *Error {
	e, ok := response.(*Error)
	if !ok {
		e, _ = reflect.ValueOf(response).Elem().FieldByName("Error").Interface().(*Error)
	}
	if e == nil || (e.Code == OK && ok) {
		return nil
	}
	return e
}
