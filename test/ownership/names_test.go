package ownership

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/jraft-go/jraft"

// excused has patterns for the names that no scenario needs, by reason.
var excused = map[string][]string{
	"machinery of the protocol, which programs don't call": {
		"ballotbox.*", "replicator.*", "logmanager.LogManager.*", "logmanager.New", "logmanager.Shared.*", "logmanager.CompactAhead",
		"logmanager.InitialWrite", "logmanager.Scan", "snapshot.Files.Import", "snapshot.ReconfigureExport", "fsm.Batch.Reset",
	},
	"works only on the caller's own values": {
		"raft.Configuration.Clone", "raft.Configuration.Description", "raft.Configuration.Members", "raft.Configuration.SameMembers",
		"raft.DecodeConfiguration", "raft.EncodeConfiguration", "raft.ParsePeers", "transport.Encode", "transport.EncodeRequest",
		"transport.EncodedBytes", "typed.IndexTo", "pki.Authority.Issue", "pki.Authority.Renew",
	},
	"uses its list only until it returns": {
		"admin.Client.ChangePeers", "client.New", "grpcclient.New", "grpctransport.ServerCredentials", "rafttest.Group.Crash", "rafttest.Group.Partition", "rafttest.Group.Restart",
		"rafttest.Group.SlowDisk", "transport.Network.Partition", "typed.Map.Count", "typed.IndexOf.Count",
		"service.Run", "service.RunCluster", "service.RunMachine", "grpcservice.NewServer",
	},
	"builds its result anew from the members' answers, as TestClientStatusBelongsToTheCaller shows": {"admin.Client.Status"},
	"an option, whose list is used up by the function that takes the option":                        {"admin.WithHosts", "typed.Errors"},
	"a method of the embedded grpc.Server, which builds its result anew":                            {"grpcservice.Server.GetServiceInfo"},
	"the program's result, which the library only reads at once": {
		"*.Options.LookupHost", "*.FS.List", "*transport.WithIdentity",
	},
	"an interface, or another way to a method or callback that a scenario meets": {
		"logmanager.?*Store.Load", "logmanager.?*Store.Read", "logmanager.?*Store.Write", "logmanager.Store.Load", "logmanager.Store.Read",
		"snapshot.Store.All", "snapshot.Store.Newest", "snapshot.Staged.Files", "snapshot.Staged.Meta", "snapshot.Files.Install",
		"snapshot.Installation.Commit", "admin.WithReplicas", "typed.FeedOf.WithDelivery",
	},
	"lends a buffer or a request for the time of a call, as package transport documents": {
		"transport.Handler.Receive", "transport.Registry.Deliver", "transport.Registry.Serve", "transport.Server.Serve",
		"*transport.Transport.Call", "?*transport.Transport.Send",
	},
}

// requireAllMet fails if a public function, method or callback passes memory, and the scenarios have left it out.
func requireAllMet(t *testing.T, met map[string]bool) {
	var patterns, missing []string
	for _, list := range excused {
		patterns = append(patterns, list...)
	}
	unused := slices.Clone(patterns)
	for _, name := range namesThatPassMemory(t) {
		matches := func(pattern string) bool {
			ok, _ := path.Match(pattern, name)
			return ok
		}
		unused = slices.DeleteFunc(unused, matches)
		if !met[name] && !slices.ContainsFunc(patterns, matches) {
			missing = append(missing, name)
		}
	}
	require.Empty(t, missing, "let a scenario overwrite what these names get and give, or excuse them")
	require.Empty(t, unused, "these excuses match no name")
}

// namesThatPassMemory lists the functions, methods and fields of a function type, in all public packages, whose arguments or
// results have memory that a caller can change.
func namesThatPassMemory(t *testing.T) (names []string) {
	for _, p := range publicPackages(t) {
		add := func(prefix string, o types.Object) {
			if _, isFunc := o.Type().Underlying().(*types.Signature); isFunc && o.Exported() && hasMemory(o.Type(), nil) {
				names = append(names, p.Name()+"."+prefix+o.Name())
			}
		}
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if _, isType := o.(*types.TypeName); !isType {
				add("", o)
			} else if o.Exported() {
				for _, member := range membersOf(o.Type()) {
					add(name+".", member)
				}
			}
		}
	}
	return names
}

func membersOf(typ types.Type) (members []types.Object) {
	if s, ok := typ.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field)
		}
	}
	if !types.IsInterface(typ) {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		members = append(members, method.Obj())
	}
	return members
}

// hasMemory reports whether a value of the type leads to a slice, a map, or a pointer to exported fields. It leaves out bytes,
// whose rules are those of package io or of raft.Entry.Data, lists of options, and the structs of other modules.
func hasMemory(typ types.Type, outer []types.Type) bool {
	if slices.Contains(outer, typ) {
		return false
	}
	in := func(v *types.Var) bool { return hasMemory(v.Type(), append(outer, typ)) }
	switch u := typ.Underlying().(type) {
	case *types.Map:
		return true
	case *types.Slice:
		return !types.Identical(u.Elem(), types.Typ[types.Byte]) && !isOption(u.Elem())
	case *types.Chan:
		return hasMemory(u.Elem(), outer)
	case *types.Pointer:
		_, isStruct := u.Elem().Underlying().(*types.Struct)
		return len(exportedFields(u.Elem())) > 0 || (!isStruct && !types.IsInterface(u.Elem()))
	case *types.Struct:
		return slices.ContainsFunc(exportedFields(typ), in)
	case *types.Signature:
		return slices.ContainsFunc(slices.Collect(u.Params().Variables()), in) ||
			slices.ContainsFunc(slices.Collect(u.Results().Variables()), in)
	}
	return false
}

func isOption(typ types.Type) bool { return strings.HasSuffix(typ.String(), "Option") }

func exportedFields(typ types.Type) []*types.Var {
	s, ok := typ.Underlying().(*types.Struct)
	if named, isNamed := types.Unalias(typ).(*types.Named); !ok ||
		(isNamed && (!strings.HasPrefix(named.Obj().Pkg().Path(), module) || !named.Obj().Exported())) {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return !f.Exported() })
}

// publicPackages loads the types of the packages that a program can import from the library's module.
func publicPackages(t *testing.T) (packages []*types.Package) {
	list := func(args ...string) []string {
		command := exec.Command("go", append([]string{"list"}, args...)...)
		command.Dir = "../.."
		out, err := command.Output()
		require.NoError(t, err)
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	public := slices.DeleteFunc(list("./..."), func(p string) bool {
		return slices.ContainsFunc(strings.Split(p, "/"), func(part string) bool {
			return part == "internal" || part == "cmd" || part == "examples"
		})
	})
	files := map[string]string{}
	for _, line := range list(append([]string{"-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, public...)...) {
		p, file, _ := strings.Cut(line, " ")
		files[p] = file
	}
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(p string) (io.ReadCloser, error) { return os.Open(files[p]) })
	for _, p := range public {
		loaded, err := loader.Import(p)
		require.NoError(t, err)
		packages = append(packages, loaded)
	}
	return packages
}
