package tidy

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// mayPanic lists the functions outside internal/invariant that may panic, each with the reason.
// Input and I/O are never one.
var mayPanic = allowance{
	"contrib/hashicorp/raft.go:Raft.crashOn":                      "its programs expect a failure to end them",
	"contrib/hashicorp/machine.go:abandon":                        "Apply can't say otherwise that it did nothing",
	"raft/configuration_codec.go:EncodeConfiguration":             "its own types always encode",
	"internal/sim/checkers/history.go:History.fail":               "ends a simulated run; recovered by it",
	"internal/hosttest/hosttest.go:text.Apply":                    "a test asks for it",
	"test/internal/history/program.go:state.Apply":                "a history asks for it",
	"test/internal/history/check_atomic.go:Ledger.Spoil":          "a history asks for it",
	"test/internal/history/check_trials.go:Ledger.Roll":           "a history asks for it",
	"test/internal/history/storage_program.go:runOrder":           "a history asks for it",
	"test/internal/history/check_trials.go:ReportPanic":           "passes on a panic of the application",
	"test/internal/history/overload_members.go:overloadRun.start": "no fault is injected that could fail it",
	"test/internal/table/admin.go:serve":                          "passes on a panic of the handler",
	"test/internal/history/operations.go:twiceEach":               "fails the test that names no known operation",
	"typed/internal/btree/disk.go:Disk.check":                     "a Map has no error result; Disk.Guard recovers it",
	"internal/kv/kvtest/kvtest.go:store.check":                    "fails the test that misuses a store",
	"internal/kv/kvtest/kvtest.go:store.Close":                    "fails the test that misuses a store",
	"admin/abort.go:abort":                                        "how net/http is told to break a connection",
	"transport/either.go:Either":                                  "a nil argument is a mistake in the program, and would otherwise panic in an event loop",
	"internal/sim/heal.go:Cluster.endIfStateWithheld":             "ends a simulated run; recovered by it",

	"test/compat/testdata/metrics/main.go:broken.Apply": "a failed group has metrics of its own",

	"cmd/raftctl/testdata/machines/machines.go:faulty.Apply": "a drill asks for it",
	"cmd/raftctl/testdata/plain/main.go:store.Apply":         "a drill asks for it",

	"service/reply.go:Error":            "a mistake in the program, found when it starts",
	"typed/app.go:New":                  "a mistake in the program, found when it starts",
	"typed/app.go:registry.addMethod":   "a mistake in the program, found when it starts",
	"typed/background.go:Background":    "a mistake in the program, found when it starts",
	"typed/feed.go:Feed":                "a mistake in the program, found when it starts",
	"typed/feed.go:feed.deliver":        "a mistake in the program, found when it starts",
	"typed/feed.go:FeedOf.WithDelivery": "a mistake in a test, found when it starts",
	"typed/log.go:Log.Rewrite":          "it says so; the command must not go on without its events",
	"typed/log.go:Log.Append":           "it says so; the command must not go on without its event",
	"typed/internal/pack/table.go:must": "Map.Set says so; the command must not go on",

	"typed/internal/store/copies.go:query.Access":         "a Map has no error result; Store.ViewCopy recovers it",
	"typed/internal/store/prefetch.go:prefetchRun.Access": "ends a run on a throwaway copy, and is recovered",

	"typed/index.go:Index":                         "a mistake in the program, found when it starts",
	"typed/internal/pack/index.go:Index.checkSize": "only in a trial, which then refuses the command",
	"typed/internal/pack/key.go:keyTypeOf":         "only for a Map outside a state, which New has not checked",
	"typed/internal/pack/key.go:marshaledKey":      "like Map.Set, a lookup can't go on if MarshalBinary fails",
	"typed/internal/pack/range.go:Range.leading":   "typed.Leading says so",

	"typed/internal/pack/table.go:Table.checkWrite":             "a query's mistake, which reaches its caller",
	"rafttest/goroutines.go:watch":                              "nothing else ends a test whose virtual time stands still",
	"rafttest/text.go:textWriter.value":                         "passes on what is no fault of memory",
	"typed/command_send.go:method.mustEncode":                   "it says so; Do returns the error",
	"typed/internal/statetype/rollback_copy.go:copier.detach":   "it counts as a panic of the command, which a trial finds",
	"typed/internal/statetype/rollback_copy.go:remarshal":       "it counts as a panic of the command, which a trial finds",
	"typed/internal/statetype/rollback.go:Savepoint.CheckZones": "only in a trial, which then refuses the command",
	"typed/apply.go:machine.Apply":                              "Apply can't say otherwise that it did nothing",
}

// maySleep lists the functions outside tests that may sleep, each with the reason.
var maySleep = allowance{
	"examples/counter/certificates.go:makeCertificate": "briefly, and no event says that another process has written a file",

	"cluster/internal/rpc/endpoint.go:Endpoint.linger": "briefly, and only while this endpoint or its peer closes",
	"cluster/route_serve.go:Cluster.awaitCommands":     "briefly, and only in Stop",

	"bench/volumes/device.go:device.followLimits": "briefly, between two reads of a file that a user may edit",
	"bench/volumes/mounts.go:retry":               "no event says that another process has closed a file",

	"test/internal/history/storage_program.go:takeInventory": "in virtual time",
	"test/compat/testdata/keys/main.go:runRound":             "in virtual time",
	"test/compat/testdata/requests/main.go:runRound":         "in virtual time",
	"test/compat/testdata/sessionkeys/main.go:firstRound":    "in virtual time",
	"test/compat/testdata/sessionkeys/main.go:runRound":      "in virtual time",
	"test/compat/testdata/stores/main.go:moveLog":            "in virtual time",
	"test/compat/testdata/stores/main.go:runRound":           "in virtual time",
	"test/compat/testdata/caller/main.go:serve":              "briefly, and no event says that a status was published",
	"test/compat/testdata/caller/main.go:call":               "briefly, and no event says that the probes of a client have ended",

	"rafttest/chaos.go:Group.Chaos":           "in virtual time",
	"rafttest/group.go:Group.wait":            "in virtual time",
	"rafttest/member.go:slowLog.Write":        "in virtual time",
	"rafttest/same.go:Group.checkerOfMembers": "in virtual time",
	"rafttest/simulated.go:simulated.do":      "in virtual time",

	"test/internal/table/admin.go:Admin.RoundTrip":                "in virtual time",
	"test/internal/table/child.go:exitIfStill":                    "nothing else ends a cell whose virtual time stands still",
	"test/internal/history/storage_members.go:storeFaults.before": "in virtual time",
	"test/internal/history/volume_stores.go:openStore.before":     "in virtual time",
}

// inFunctions calls look for each syntax node outside tests, with the name of the function that it
// is in.
func inFunctions(t *tree, look func(f *goFile, function string, n ast.Node)) {
	for _, f := range t.product() {
		for _, d := range f.ast.Decls {
			function := ""
			if fn, ok := d.(*ast.FuncDecl); ok {
				function = name(fn)
			}
			ast.Inspect(d, func(n ast.Node) bool {
				look(f, function, n)
				return true
			})
		}
	}
}

// calls reports whether n is a call of the function, written as panic or os.Exit.
func calls(n ast.Node, function string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	pkg, fn, qualified := strings.Cut(function, ".")
	if !qualified {
		id, ok := call.Fun.(*ast.Ident)
		return ok && id.Name == function
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || sel.Sel.Name != fn {
		return false
	}
	id, ok := sel.X.(*ast.Ident)
	return ok && id.Name == pkg
}

// noPanic keeps panics inside internal/invariant, so that a bug stops one group with a reason, and
// not the process.
func noPanic(allowed allowance) rule {
	return func(t *tree) []string {
		var out []string
		needed := map[string]bool{}
		inFunctions(t, func(f *goFile, function string, n ast.Node) {
			if calls(n, "panic") && !f.in("internal/invariant") &&
				!allowed.permit(f, function, needed) {
				out = append(out, f.at(n)+": panic: return an error, or use invariant.Check if "+
					"only a bug can lead here; or list the function with the reason in mayPanic")
			}
		})
		return append(out, allowed.stale(needed)...)
	}
}

func TestNoPanic(t *testing.T) {
	for _, finding := range noPanic(mayPanic)(checkout()) {
		t.Error(finding)
	}
	testRule(t, noPanic(allowance{"node/a.go:T.f": "a reason"}),
		files{
			"node/a.go":               "package x\nfunc (*T) f() { panic(1) }\n",
			"node/a_test.go":          "package x\nfunc g() { panic(1) }\n",
			"internal/invariant/a.go": "package x\nfunc f() { panic(1) }\n",
		},
		files{"node/a.go": "package x\nfunc (*T) f() { panic(1) }\nfunc f() { panic(1) }\n"},
		files{"node/a.go": "package x\nfunc (*T) f() {}\n"},
	)
}

// noSleep forbids sleeping outside tests. Code that sleeps does not see events, so it is late or
// busy.
func noSleep(allowed allowance) rule {
	return func(t *tree) []string {
		var out []string
		needed := map[string]bool{}
		inFunctions(t, func(f *goFile, function string, n ast.Node) {
			if calls(n, "time.Sleep") && !allowed.permit(f, function, needed) {
				out = append(out, f.at(n)+": time.Sleep: wait for the event, or select on a timer "+
					"and on shutdown; or list the function with the reason in maySleep")
			}
		})
		return append(out, allowed.stale(needed)...)
	}
}

func TestNoSleep(t *testing.T) {
	for _, finding := range noSleep(maySleep)(checkout()) {
		t.Error(finding)
	}
	testRule(t, noSleep(allowance{"node/a.go:f": "a reason"}),
		files{
			"node/a.go":      "package x\nfunc f() { time.Sleep(1) }\n",
			"node/a_test.go": "package x\nfunc g() { time.Sleep(1) }\n",
		},
		files{"node/a.go": "package x\nfunc f() { time.Sleep(1) }\nfunc g() { time.Sleep(1) }\n"},
		files{"node/a.go": "package x\nfunc f() {}\n"},
	)
}

// grpcPlugins are the only files with an init function: gRPC has no other way to add a codec or a balancer.
var grpcPlugins = []string{grpcCodec, "client/grpcclient/balancer.go"}

const grpcCodec = "transport/grpctransport/codec.go"

// noExit lets only a main package end the process, and forbids work at package initialization.
func noExit(t *tree) []string {
	var out []string
	inFunctions(t, func(f *goFile, function string, n ast.Node) {
		for _, end := range []string{"os.Exit", "log.Fatal", "log.Fatalf", "log.Fatalln"} {
			if calls(n, end) && f.ast.Name.Name != "main" {
				out = append(out, f.at(n)+": "+end+" in a library: return an error")
			}
		}
		if fn, ok := n.(*ast.FuncDecl); ok && function == "init" && !slices.Contains(grpcPlugins, f.path) {
			out = append(out, f.at(fn)+": no init functions: no global registries or settings")
		}
	})
	return out
}

func TestNoExit(t *testing.T) {
	enforce(t, noExit,
		files{"m/main.go": "package main\nfunc main() { os.Exit(1) }\n"},
		files{"a.go": "package x\nfunc f() { os.Exit(1) }\n"},
		files{"a.go": "package x\nfunc f() { log.Fatalf(`x`) }\n"},
		files{"a.go": "package x\nfunc init() {}\n"},
	)
}
