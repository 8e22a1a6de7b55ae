package sim

// grpcMutants are defects in the retries of gRPC calls. The histories and tests of package grpcservice must find them.
var grpcMutants = []mutant{
	{"grpc: an attempt without a key is repeated", "client/grpcclient/call.go", [][2]string{
		{"c.wentWithoutKey || (!a.isKeyed && !a.isUnsent)", "false"}}},
	{"grpc: a retry goes to a server without keys", "client/grpcclient/call.go", [][2]string{
		{"(l.appliesKeys || !c.maybeApplied) && !now.Before", "!now.Before"}}},
	{"grpc: a retry has a new key", "client/grpcclient/call.go", [][2]string{{`if a.isKeyed && c.key == "" {`, "if a.isKeyed {"}}},
	{"grpc: a new connection inherits what the old one has shown", "client/grpcclient/balancer.go", [][2]string{
		{"case l.hasConnected:", "case false:"}}},
	{"grpc: an unverified server's list is used", "client/grpcclient/link.go", [][2]string{{"if !isVerified {", "if !isVerified && false {"}}},
	{"grpc: a group is known by its name alone", "client/grpcclient/link.go", [][2]string{{" && d.Life == g.life", ""}}},
	{"grpc: ByRequest compares the commands", "internal/routecalls/node_keys.go", [][2]string{{"if key.request != nil {", "if false {"}}},
}
