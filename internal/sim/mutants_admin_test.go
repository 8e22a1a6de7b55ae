package sim

// adminMutants are defects of admin.Client, and of the probe. The tests of package admin must find them.
var adminMutants = []mutant{
	{"admin client: a lost answer counts as no change", "admin/client_retry.go", [][2]string{{`if f.Changed != "no" {`, "if false {"}}},
	{"admin client: only the last attempt decides the outcome", "admin/client_retry.go", [][2]string{
		{"f := remote.InContext(err)", "f := remote.InContext(err); outcome = raft.NotAppended"}}},
	{"admin client: another group at a former address gets the change", "internal/operate/remote/follow.go", [][2]string{
		{`if c.name != "" ||`, "if true ||"}}},
	{"admin probe: the status lags behind the state machine", "internal/engine/replica/effects.go", [][2]string{
		{"e.publishDuringTurn()", ""}}},
}
