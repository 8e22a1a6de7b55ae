package sim

// autopilotScripted are defects of a group that founds and repairs itself.
var autopilotScripted = []mutant{
	{"any three machines found a group", "internal/operate/discovery/founding.go", [][2]string{
		{"return len(a.seeds)/2 + 1", "return min(len(a.seeds), a.o.Expect)"}}},
	{"a majority of a name's addresses founds a group",
		"internal/operate/discovery/founding.go", [][2]string{
			{"if a.o.Unanimous {", "if false {"}}},
	{"a proposer ignores founders that were accepted",
		"internal/operate/discovery/founding.go", [][2]string{
			{"if len(latest.Value) > 0 {", "if false {"}}},
	{"a seed forgets the founders that it accepted",
		"internal/operate/discovery/founding.go", [][2]string{
			{"return a.save(r)", "a.record = r\nreturn nil"}}},
	{"the seeds found a group without an order", "internal/operate/discovery/founding.go", [][2]string{
		{"a.ordered = given", "a.ordered = true"}}},
	{"an empty machine believes any caller", "internal/operate/discovery/agent.go", [][2]string{
		{"c.settled() && a.isSeedOf(&c)", "c.settled()"}}},
	{"an empty member follows any leader", "internal/core/roster/group_identity.go", [][2]string{
		{"cmp.Or(v.configuration().Origin, v.o.Origin)", "cmp.Or(v.configuration().Origin)"}}},
	{"a founder drops its first peers for any leader", "internal/core/roster/second_founding.go",
		[][2]string{{"v.o.Origin != 0 && v.o.Origin != originOf(m.Body)", "false"}}},
	{"groups of different origins exchange cards", "internal/operate/discovery/card.go", [][2]string{
		{"r.Origin != than.Origin", "false"}}},
	{"a removed member rejoins", "internal/operate/discovery/agent.go", [][2]string{
		{" && !a.staysOut(&c.Card)", ""}}},
	{"a member that was dead once may always rejoin",
		"internal/operate/discovery/removal.go", [][2]string{
			{" && d.Index >= c.Joined", ""}}},
	{"a member that was taken for dead stays out",
		"internal/operate/discovery/removal.go", [][2]string{
			{"list = append(list, Departure{p.ID, index})", "_ = p"}}},
	{"the addresses from which members call are not tried", "internal/core/roster/addresses.go", [][2]string{
		{"v.addresses.SetHints(hints)", ""}}},
	{"seeds don't introduce members that have moved",
		"internal/operate/discovery/agent.go", [][2]string{
			{"return lost(c) && lost(other) &&", "return false && lost(c) &&"}}},
	{"the autopilot gives up a spare voter", "internal/operate/policy/plan.go", [][2]string{
		{"spare(pl.after(s)) >= spare(pl.voters)", "true"}}},
	{"the autopilot promotes a learner that is down", "internal/operate/policy/plan.go", [][2]string{
		{" && pl.stable(m)", ""}}},
	{"the autopilot takes the silent for dead", "internal/operate/policy/plan.go", [][2]string{
		{"m.SilentFor >= p.DeadAfter", "m.SilentFor > 0"}}},
	{"a voter that is gone keeps its vote", "internal/operate/policy/plan.go", [][2]string{
		{"pl.replace, pl.replaceUnfit,", "pl.replace,"}}},
	{"a saturated group keeps its dead voter", "internal/operate/policy/plan.go", [][2]string{
		{"pl.swap, pl.replaceUnderLoad,", "pl.swap,"}}},
	{"a learner that hangs gets the vote of a dead voter", "internal/operate/policy/watch.go", [][2]string{
		{" && isOnlyBehind(v, p.ID))", ")"}}},
	{"a learner that is behind counts as stable", "internal/operate/policy/plan.go", [][2]string{
		{"m.HealthyFor > 0 && m.HealthyFor >= p.StableAfter", "m.FollowingFor >= p.StableAfter"}}},
	{"a machine with a full disk forgets a dead member", "internal/operate/discovery/removal.go", [][2]string{
		{"slices.Concat(a.departures, told.Dead)", "slices.Concat(a.record.Dead, told.Dead)"}}},
	{"a leader with a full disk tells nobody of a dead member", "internal/operate/discovery/agent.go", [][2]string{
		{"c.Dead = a.departures", ""}}},
	{"the autopilot ignores zones", "internal/operate/policy/plan.go", [][2]string{
		{"other.Zone == m.Zone", "true"}}},
	{"the autopilot gives a full voter's vote to a witness",
		"internal/operate/policy/witness.go", [][2]string{
			{"return isWitness(in) == witness", "return isWitness(in) || !witness"}}},
	{"a witness that restarts loses its vote to a full member",
		"internal/operate/policy/witness.go", [][2]string{
			{"!p.gone(out) || slices", "slices"}}},
	{"the autopilot leaves a witness with one full voter",
		"internal/operate/policy/witness.go", [][2]string{
			{"if same || !slices", "if true || same || !slices"}}},
	{"two witnesses found a group", "internal/operate/discovery/founding.go", [][2]string{
		{"slices.DeleteFunc(slices.Clone(list), Founder.isWitness)", "slices.Clone(list)"}}},
}

// seedMutants need records of release 15, which the simulator does not write. The tests of package discovery must find them.
var seedMutants = []mutant{
	{"a record of release 15 proves that a seed was a member", "internal/operate/discovery/seedless.go", [][2]string{
		{" && c.SeedTerms == a.o.Terms", ""}}},
}

const reversalFile = "internal/operate/policy/reversal.go"

// reversalMutants make the status page refuse a change that would last, or allow one that the autopilot would undo. The tests of
// package policy must find them.
var reversalMutants = []mutant{
	{"reversal: a demoted voter never becomes stable", reversalFile, [][2]string{{"p.StableAfter = 0", ""}}},
	{"reversal: any step undoes the change", reversalFile, [][2]string{
		{"if !slices.ContainsFunc(after.Members, stillDiffers) {", "if _ = stillDiffers; true {"}}},
	{"reversal: only the first step counts", reversalFile, [][2]string{{"for range 2 * len(after.Members) {", "for range 1 {"}}},
}
