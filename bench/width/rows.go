package main

// row is a feature and its baseline.
type row struct {
	name, baseline string
	// unit says what the sizes count.
	unit  string
	sizes [2]int
	// prepare starts what the two loads need.
	prepare func(size int) (feature, baseline load)
}

// busy is the number of callers in the rows that vary something else.
const busy = 64

var rows = []row{
	{"write", "hashicorp/raft", "callers", [2]int{1, busy}, plainWrites},
	{"read", "hashicorp/raft", "callers", [2]int{1, busy}, plainReads},
	{"large-write", "hashicorp/raft", "KiB", [2]int{16, 1024}, largeWrites},
	{"follower-write", "on the leader", "callers", [2]int{1, busy}, followerWrites},
	{"key", "no key", "callers", [2]int{1, busy}, keyedWrites(countResult)},
	{"key-struct", "no key", "callers", [2]int{1, busy}, keyedWrites(structResult)},
	{"session-struct", "no session", "callers", [2]int{1, busy}, sessionWrites},
	{"pipeline", "SubmitWait", "bytes", [2]int{128, 4096}, pipelinedWrites(0)},
	{"follower-pipeline", "SubmitWait", "bytes", [2]int{128, 4096}, pipelinedWrites(1)},
	{"waiting-write", "callers that all find room", "callers", [2]int{128, 512}, waitingWrites},
	{"either-write", "one transport", "bytes", [2]int{128, 64 << 10}, eitherWrites},
	{"now", "a read and time.Now", "callers", [2]int{1, busy}, timedReads},
	{"follow-log", "no reader", "readers", [2]int{1, 10}, followedWrites},
	{"read-log", "ten entries of a long read", "entries", [2]int{10_000, 100_000}, logPages},
	{"backup", "a file copy", "MiB", [2]int{4, 40}, backups},
	{"restore", "a file copy", "MiB", [2]int{4, 40}, restores},
	{"restore-checked", "a file copy", "MiB", [2]int{4, 40}, checkedRestores},
	{"admin-status", "the GET of one member", "members", [2]int{3, 7}, adminStatuses},
	{"admin-backup", "Node.Backup", "MiB", [2]int{4, 40}, adminBackups},
	{"host-write", "no Host", "groups", [2]int{10, 1000}, hostWrites},

	{"typed-put", "a Go map and JSON", "records", [2]int{5000, 50_000}, typedPuts},
	{"typed-get", "a Go map and JSON", "records", [2]int{5000, 50_000}, typedGets},
	{"typed-large", "a Go map and JSON", "tags", [2]int{100, 10_000}, typedLargePuts},
	{"typed-refusal", "a put", "callers", [2]int{1, busy}, typedRefusals},
	{"typed-indexes", "no index", "records", [2]int{5000, 50_000}, indexedPuts},
	{"feed", "channels and JSON", "readers", [2]int{100, 1000}, feedReaders},
	{"watch", "no watch", "watches", [2]int{10, 100}, watchedPuts},
	{"cluster-put", "no cluster", "callers", [2]int{1, busy}, clusterPuts},

	{"service-get", "net/http", "callers", [2]int{busy, 512}, serviceGets},
	{"service-post", "net/http", "callers", [2]int{busy, 512}, servicePosts},
	{"service-events", "net/http", "readers", [2]int{100, 1000}, serviceEvents},
	{"grpc-read", "a bare stub", "callers", [2]int{1, busy}, grpcCalls("Read")},
	{"grpc-write", "a bare stub", "callers", [2]int{1, busy}, grpcCalls("Write")},
	{"grpc-keyed-write", "a bare stub with a key", "callers", [2]int{1, busy}, grpcCalls("KeyedWrite")},

	{"layer-apply", "hashicorp/raft", "callers", [2]int{1, busy}, layerWrites},
	{"layer-verify", "hashicorp/raft", "callers", [2]int{1, busy}, layerReads},
}

func rowNames() (names []string) {
	for _, r := range rows {
		names = append(names, r.name)
	}
	return names
}
