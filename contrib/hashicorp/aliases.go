//go:build go1.27

package raft

import upstream "github.com/jraft-go/jraft/contrib/hashicorp/upstream"

//lint:file-ignore SA1019 Programs may still use the deprecated names.

// These are aliases for the types of hashicorp/raft, so stores, transports and state machines that were written for
// that library work unchanged.
type (
	AppendEntriesRequest        = upstream.AppendEntriesRequest
	AppendEntriesResponse       = upstream.AppendEntriesResponse
	AppendFuture                = upstream.AppendFuture
	AppendPipeline              = upstream.AppendPipeline
	ApplyFuture                 = upstream.ApplyFuture
	BatchingFSM                 = upstream.BatchingFSM
	Config                      = upstream.Config
	Configuration               = upstream.Configuration
	ConfigurationChangeCommand  = upstream.ConfigurationChangeCommand
	ConfigurationFuture         = upstream.ConfigurationFuture
	ConfigurationStore          = upstream.ConfigurationStore
	CountingReader              = upstream.CountingReader
	DiscardSnapshotSink         = upstream.DiscardSnapshotSink
	DiscardSnapshotStore        = upstream.DiscardSnapshotStore
	FSM                         = upstream.FSM
	FSMSnapshot                 = upstream.FSMSnapshot
	FailedHeartbeatObservation  = upstream.FailedHeartbeatObservation
	FileSnapshotSink            = upstream.FileSnapshotSink
	FileSnapshotStore           = upstream.FileSnapshotStore
	Future                      = upstream.Future
	IndexFuture                 = upstream.IndexFuture
	InmemSnapshotSink           = upstream.InmemSnapshotSink
	InmemSnapshotStore          = upstream.InmemSnapshotStore
	InmemStore                  = upstream.InmemStore
	InmemTransport              = upstream.InmemTransport
	InstallSnapshotRequest      = upstream.InstallSnapshotRequest
	InstallSnapshotResponse     = upstream.InstallSnapshotResponse
	LeaderObservation           = upstream.LeaderObservation
	LeadershipTransferFuture    = upstream.LeadershipTransferFuture
	Log                         = upstream.Log
	LogCache                    = upstream.LogCache
	LogStore                    = upstream.LogStore
	LogType                     = upstream.LogType
	LoopbackTransport           = upstream.LoopbackTransport
	MockFSM                     = upstream.MockFSM
	MockFSMConfigStore          = upstream.MockFSMConfigStore
	MockMonotonicLogStore       = upstream.MockMonotonicLogStore
	MockSnapshot                = upstream.MockSnapshot
	MonotonicLogStore           = upstream.MonotonicLogStore
	NetworkTransportConfig      = upstream.NetworkTransportConfig
	PeerObservation             = upstream.PeerObservation
	ProtocolVersion             = upstream.ProtocolVersion
	RPC                         = upstream.RPC
	RPCHeader                   = upstream.RPCHeader
	RPCResponse                 = upstream.RPCResponse
	RaftState                   = upstream.RaftState
	ReadCloserWrapper           = upstream.ReadCloserWrapper
	ReloadableConfig            = upstream.ReloadableConfig
	RequestPreVoteRequest       = upstream.RequestPreVoteRequest
	RequestPreVoteResponse      = upstream.RequestPreVoteResponse
	RequestVoteRequest          = upstream.RequestVoteRequest
	RequestVoteResponse         = upstream.RequestVoteResponse
	ResumedHeartbeatObservation = upstream.ResumedHeartbeatObservation
	Server                      = upstream.Server
	ServerAddress               = upstream.ServerAddress
	ServerAddressProvider       = upstream.ServerAddressProvider
	ServerID                    = upstream.ServerID
	ServerSuffrage              = upstream.ServerSuffrage
	SnapshotFuture              = upstream.SnapshotFuture
	SnapshotMeta                = upstream.SnapshotMeta
	SnapshotSink                = upstream.SnapshotSink
	SnapshotStore               = upstream.SnapshotStore
	SnapshotVersion             = upstream.SnapshotVersion
	StableStore                 = upstream.StableStore
	StreamLayer                 = upstream.StreamLayer
	TimeoutNowRequest           = upstream.TimeoutNowRequest
	TimeoutNowResponse          = upstream.TimeoutNowResponse
	Transport                   = upstream.Transport
	WithClose                   = upstream.WithClose
	WithPeers                   = upstream.WithPeers
	WithPreVote                 = upstream.WithPreVote
	WithRPCHeader               = upstream.WithRPCHeader
	WrappingFSM                 = upstream.WrappingFSM
)

// The constants of hashicorp/raft.
const (
	Follower                = upstream.Follower
	Candidate               = upstream.Candidate
	Leader                  = upstream.Leader
	Shutdown                = upstream.Shutdown
	Voter                   = upstream.Voter
	Nonvoter                = upstream.Nonvoter
	Staging                 = upstream.Staging
	AddVoter                = upstream.AddVoter
	AddNonvoter             = upstream.AddNonvoter
	DemoteVoter             = upstream.DemoteVoter
	RemoveServer            = upstream.RemoveServer
	Promote                 = upstream.Promote
	AddStaging              = upstream.AddStaging
	LogCommand              = upstream.LogCommand
	LogNoop                 = upstream.LogNoop
	LogAddPeerDeprecated    = upstream.LogAddPeerDeprecated
	LogRemovePeerDeprecated = upstream.LogRemovePeerDeprecated
	LogBarrier              = upstream.LogBarrier
	LogConfiguration        = upstream.LogConfiguration
	ProtocolVersionMin      = upstream.ProtocolVersionMin
	ProtocolVersionMax      = upstream.ProtocolVersionMax
	SnapshotVersionMin      = upstream.SnapshotVersionMin
	SnapshotVersionMax      = upstream.SnapshotVersionMax
	DefaultMaxRPCsInFlight  = upstream.DefaultMaxRPCsInFlight
	DefaultTimeoutScale     = upstream.DefaultTimeoutScale
	SuggestedMaxDataSize    = upstream.SuggestedMaxDataSize
)

// These are the identical error values of hashicorp/raft. They are returned unwrapped, so == works.
var (
	ErrAbortedByRestore                = upstream.ErrAbortedByRestore
	ErrCantBootstrap                   = upstream.ErrCantBootstrap
	ErrEnqueueTimeout                  = upstream.ErrEnqueueTimeout
	ErrLeader                          = upstream.ErrLeader
	ErrLeadershipLost                  = upstream.ErrLeadershipLost
	ErrLeadershipTransferInProgress    = upstream.ErrLeadershipTransferInProgress
	ErrLogNotFound                     = upstream.ErrLogNotFound
	ErrNotLeader                       = upstream.ErrNotLeader
	ErrNotVoter                        = upstream.ErrNotVoter
	ErrNothingNewToSnapshot            = upstream.ErrNothingNewToSnapshot
	ErrPipelineReplicationNotSupported = upstream.ErrPipelineReplicationNotSupported
	ErrPipelineShutdown                = upstream.ErrPipelineShutdown
	ErrRaftShutdown                    = upstream.ErrRaftShutdown
	ErrTransportShutdown               = upstream.ErrTransportShutdown
	ErrUnsupportedProtocol             = upstream.ErrUnsupportedProtocol
)

// These functions are re-exported unchanged from hashicorp/raft, because they don't involve a running member.
var (
	BootstrapCluster               = upstream.BootstrapCluster
	DecodeConfiguration            = upstream.DecodeConfiguration
	DefaultConfig                  = upstream.DefaultConfig
	EncodeConfiguration            = upstream.EncodeConfiguration
	FileSnapTest                   = upstream.FileSnapTest
	GetConfiguration               = upstream.GetConfiguration
	HasExistingState               = upstream.HasExistingState
	NewDiscardSnapshotStore        = upstream.NewDiscardSnapshotStore
	NewFileSnapshotStore           = upstream.NewFileSnapshotStore
	NewFileSnapshotStoreWithLogger = upstream.NewFileSnapshotStoreWithLogger
	NewInmemAddr                   = upstream.NewInmemAddr
	NewInmemSnapshotStore          = upstream.NewInmemSnapshotStore
	NewInmemStore                  = upstream.NewInmemStore
	NewInmemTransport              = upstream.NewInmemTransport
	NewInmemTransportWithTimeout   = upstream.NewInmemTransportWithTimeout
	NewLogCache                    = upstream.NewLogCache
	ReadConfigJSON                 = upstream.ReadConfigJSON
	ReadPeersJSON                  = upstream.ReadPeersJSON
	ValidateConfig                 = upstream.ValidateConfig
)
