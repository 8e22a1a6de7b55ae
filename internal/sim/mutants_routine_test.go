package sim

// routineMutants are defects that stop a healthy group, or leave its operator without advice. test/routine must find them.
var routineMutants = []mutant{
	{"members: an old address in the peers counts as a move", "internal/core/roster/copies.go", [][2]string{
		{"if v.move.isGivenOutdated || (", "if ("}}},
	{"members: the record of an old address is not saved", "internal/engine/replica/served_file.go", [][2]string{
		{"r.Go(file.save)", "_ = file"}}},
	{"members: silent peers are evidence of another group", "internal/core/roster/other_deployments.go", [][2]string{
		{"if v.foundedOrigin != 0 && v.foundedOrigin != origin {", "if true {"}}},
	{"members: an empty member does not tell the leader why it waits", "internal/core/roster/other_deployments.go", [][2]string{
		{"&message.Hello{Doubts: true}", "&message.Hello{}"}}},
	{"members: a doubt expires between an idle leader's heartbeats", "internal/core/roster/group_identity.go", [][2]string{
		{"lifetime := v.times.doubt", "lifetime := v.times.mismatch"}}},
	{"members: a mistaken founder serves once the option is removed", "internal/core/roster/second_founding.go", [][2]string{
		{"return ClaimsToLead(m) && sameOrigin && m.Envelope.Life != 0", "return false"}}},
	{"members: a survivor's pre-vote stops a group that was founded anew", "internal/core/roster/second_founding.go", [][2]string{
		{"return ClaimsToLead(m) && sameOrigin &&", "return sameOrigin &&"}}},
}
