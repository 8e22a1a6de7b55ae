package sim

// programScripted are defects in descriptions, the version gate and the comparison of states.
var programScripted = []mutant{
	{"a change of labels alone is not reported", "internal/core/metadata/own.go", [][2]string{
		{" && maps.Equal(a.Labels, b.Labels)", " && (true || maps.Equal(a.Labels, b.Labels))"}}},
	{"the version rises without a member that is down",
		"internal/core/metadata/version.go", [][2]string{
			{"lowest = 0\n\t\t\tbreak", "continue"}}},
	{"a follower forwards a command of any version", "internal/core/forwarding.go", [][2]string{
		{"c.admitVersion(p.Version)", "c.admitVersion(0)"}}},
	{"a voter of any version is added", "internal/core/versions.go", [][2]string{
		{"if runs >= conf.Version {", "if true {"}}},
	{"the leader takes forwarded commands of any schema", "internal/core/forwarding.go", [][2]string{
		{"err = forFollower(c.metadata().AdmitSchemas(cmd.Kind, cmd.Data))", "err = nil"}}},
	{"a new group takes commands before it knows the schemas", "internal/core/metadata/schema_news.go",
		[][2]string{
			{"v.Review.awaitsSchemas = v.ownSchema(", "v.Review.awaitsSchemas = false && v.ownSchema("}}},
	{"the schema of a member that is down does not count", "internal/core/metadata/schema_news.go",
		[][2]string{
			{`p != nil && p.schema != ""`, "p != nil && (p.schema != \"\" || !v.Member.HasHeard(id))"}}},
	{"the first digest is taken to be right", "internal/core/metadata/compare.go", [][2]string{
		{"ballotbox.Agreed(conf, confirms)", "confirms(p.ID)"}}},
	{"a diverged member confirms a digest", "internal/core/metadata/compare.go", [][2]string{
		{"same(id) && !slices.Contains(conf.Verification.Diverged, id)", "same(id)"}}},
	{"a diverged member offers its snapshot", "internal/core/state_comparisons.go", [][2]string{
		{"max(c.leading.earlierLifeEnd, c.described.DivergenceEnd(&c.log))", "c.leading.earlierLifeEnd"}}},
	{"a member that was cleared offers its old snapshot", "internal/core/metadata/divergence.go",
		[][2]string{
			{"if s.IsDiverged(conf) {", "if s.IsDiverged(log.Configuration()) {"}}},
	{"a diverged member is cleared while it is down", "internal/core/metadata/compare.go", [][2]string{
		{"outvoted || slices.Contains(before.Diverged, p.ID)", "outvoted"}}},
	{"a diverged member is cleared by its removal", "internal/message/configuration.go", [][2]string{
		{"len(former) < maxFormerDiverged", "false"}}},
	{"a diverged member goes on leading", "internal/core/priorities.go", [][2]string{
		{"return raft.NeverLeader", "return p.Priority"}}},
}
