package raft

import hraft "github.com/hashicorp/raft"

//lint:file-ignore SA1019 Programs may still use the deprecated names.

// These are the very types of hashicorp/raft, so stores, transports and state machines that were
// written for it fit.
type (
	AppendEntriesRequest        = hraft.AppendEntriesRequest
	AppendEntriesResponse       = hraft.AppendEntriesResponse
	AppendFuture                = hraft.AppendFuture
	AppendPipeline              = hraft.AppendPipeline
	ApplyFuture                 = hraft.ApplyFuture
	BatchingFSM                 = hraft.BatchingFSM
	Config                      = hraft.Config
	Configuration               = hraft.Configuration
	ConfigurationChangeCommand  = hraft.ConfigurationChangeCommand
	ConfigurationFuture         = hraft.ConfigurationFuture
	ConfigurationStore          = hraft.ConfigurationStore
	CountingReader              = hraft.CountingReader
	DiscardSnapshotSink         = hraft.DiscardSnapshotSink
	DiscardSnapshotStore        = hraft.DiscardSnapshotStore
	FSM                         = hraft.FSM
	FSMSnapshot                 = hraft.FSMSnapshot
	FailedHeartbeatObservation  = hraft.FailedHeartbeatObservation
	FileSnapshotSink            = hraft.FileSnapshotSink
	FileSnapshotStore           = hraft.FileSnapshotStore
	Future                      = hraft.Future
	IndexFuture                 = hraft.IndexFuture
	InmemSnapshotSink           = hraft.InmemSnapshotSink
	InmemSnapshotStore          = hraft.InmemSnapshotStore
	InmemStore                  = hraft.InmemStore
	InmemTransport              = hraft.InmemTransport
	InstallSnapshotRequest      = hraft.InstallSnapshotRequest
	InstallSnapshotResponse     = hraft.InstallSnapshotResponse
	LeaderObservation           = hraft.LeaderObservation
	LeadershipTransferFuture    = hraft.LeadershipTransferFuture
	Log                         = hraft.Log
	LogCache                    = hraft.LogCache
	LogStore                    = hraft.LogStore
	LogType                     = hraft.LogType
	LoopbackTransport           = hraft.LoopbackTransport
	MockFSM                     = hraft.MockFSM
	MockFSMConfigStore          = hraft.MockFSMConfigStore
	MockMonotonicLogStore       = hraft.MockMonotonicLogStore
	MockSnapshot                = hraft.MockSnapshot
	MonotonicLogStore           = hraft.MonotonicLogStore
	NetworkTransportConfig      = hraft.NetworkTransportConfig
	PeerObservation             = hraft.PeerObservation
	ProtocolVersion             = hraft.ProtocolVersion
	RPC                         = hraft.RPC
	RPCHeader                   = hraft.RPCHeader
	RPCResponse                 = hraft.RPCResponse
	RaftState                   = hraft.RaftState
	ReadCloserWrapper           = hraft.ReadCloserWrapper
	ReloadableConfig            = hraft.ReloadableConfig
	RequestPreVoteRequest       = hraft.RequestPreVoteRequest
	RequestPreVoteResponse      = hraft.RequestPreVoteResponse
	RequestVoteRequest          = hraft.RequestVoteRequest
	RequestVoteResponse         = hraft.RequestVoteResponse
	ResumedHeartbeatObservation = hraft.ResumedHeartbeatObservation
	Server                      = hraft.Server
	ServerAddress               = hraft.ServerAddress
	ServerAddressProvider       = hraft.ServerAddressProvider
	ServerID                    = hraft.ServerID
	ServerSuffrage              = hraft.ServerSuffrage
	SnapshotFuture              = hraft.SnapshotFuture
	SnapshotMeta                = hraft.SnapshotMeta
	SnapshotSink                = hraft.SnapshotSink
	SnapshotStore               = hraft.SnapshotStore
	SnapshotVersion             = hraft.SnapshotVersion
	StableStore                 = hraft.StableStore
	StreamLayer                 = hraft.StreamLayer
	TimeoutNowRequest           = hraft.TimeoutNowRequest
	TimeoutNowResponse          = hraft.TimeoutNowResponse
	Transport                   = hraft.Transport
	WithClose                   = hraft.WithClose
	WithPeers                   = hraft.WithPeers
	WithPreVote                 = hraft.WithPreVote
	WithRPCHeader               = hraft.WithRPCHeader
	WrappingFSM                 = hraft.WrappingFSM
)

// The constants of hashicorp/raft.
const (
	Follower                = hraft.Follower
	Candidate               = hraft.Candidate
	Leader                  = hraft.Leader
	Shutdown                = hraft.Shutdown
	Voter                   = hraft.Voter
	Nonvoter                = hraft.Nonvoter
	Staging                 = hraft.Staging
	AddVoter                = hraft.AddVoter
	AddNonvoter             = hraft.AddNonvoter
	DemoteVoter             = hraft.DemoteVoter
	RemoveServer            = hraft.RemoveServer
	Promote                 = hraft.Promote
	AddStaging              = hraft.AddStaging
	LogCommand              = hraft.LogCommand
	LogNoop                 = hraft.LogNoop
	LogAddPeerDeprecated    = hraft.LogAddPeerDeprecated
	LogRemovePeerDeprecated = hraft.LogRemovePeerDeprecated
	LogBarrier              = hraft.LogBarrier
	LogConfiguration        = hraft.LogConfiguration
	ProtocolVersionMin      = hraft.ProtocolVersionMin
	ProtocolVersionMax      = hraft.ProtocolVersionMax
	SnapshotVersionMin      = hraft.SnapshotVersionMin
	SnapshotVersionMax      = hraft.SnapshotVersionMax
	DefaultMaxRPCsInFlight  = hraft.DefaultMaxRPCsInFlight
	DefaultTimeoutScale     = hraft.DefaultTimeoutScale
	SuggestedMaxDataSize    = hraft.SuggestedMaxDataSize
)

// The very error values of hashicorp/raft. They are returned unwrapped, so == works.
var (
	ErrAbortedByRestore                = hraft.ErrAbortedByRestore
	ErrCantBootstrap                   = hraft.ErrCantBootstrap
	ErrEnqueueTimeout                  = hraft.ErrEnqueueTimeout
	ErrLeader                          = hraft.ErrLeader
	ErrLeadershipLost                  = hraft.ErrLeadershipLost
	ErrLeadershipTransferInProgress    = hraft.ErrLeadershipTransferInProgress
	ErrLogNotFound                     = hraft.ErrLogNotFound
	ErrNotLeader                       = hraft.ErrNotLeader
	ErrNotVoter                        = hraft.ErrNotVoter
	ErrNothingNewToSnapshot            = hraft.ErrNothingNewToSnapshot
	ErrPipelineReplicationNotSupported = hraft.ErrPipelineReplicationNotSupported
	ErrPipelineShutdown                = hraft.ErrPipelineShutdown
	ErrRaftShutdown                    = hraft.ErrRaftShutdown
	ErrTransportShutdown               = hraft.ErrTransportShutdown
	ErrUnsupportedProtocol             = hraft.ErrUnsupportedProtocol
)

// The functions of hashicorp/raft that need no running member.
var (
	BootstrapCluster               = hraft.BootstrapCluster
	DecodeConfiguration            = hraft.DecodeConfiguration
	DefaultConfig                  = hraft.DefaultConfig
	EncodeConfiguration            = hraft.EncodeConfiguration
	FileSnapTest                   = hraft.FileSnapTest
	GetConfiguration               = hraft.GetConfiguration
	HasExistingState               = hraft.HasExistingState
	NewDiscardSnapshotStore        = hraft.NewDiscardSnapshotStore
	NewFileSnapshotStore           = hraft.NewFileSnapshotStore
	NewFileSnapshotStoreWithLogger = hraft.NewFileSnapshotStoreWithLogger
	NewInmemAddr                   = hraft.NewInmemAddr
	NewInmemSnapshotStore          = hraft.NewInmemSnapshotStore
	NewInmemStore                  = hraft.NewInmemStore
	NewInmemTransport              = hraft.NewInmemTransport
	NewInmemTransportWithTimeout   = hraft.NewInmemTransportWithTimeout
	NewLogCache                    = hraft.NewLogCache
	ReadConfigJSON                 = hraft.ReadConfigJSON
	ReadPeersJSON                  = hraft.ReadPeersJSON
	ValidateConfig                 = hraft.ValidateConfig
)
