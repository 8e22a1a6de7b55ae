package clusterhealth

// kindCallsRefused is also the kind of package typed's warning about commands that a program's change makes fail.
const kindCallsRefused = "calls-refused"

// judgeRefusedQueries adds a warning for each process that has lately found no replica for one of its queries.
func (j *viewBuilder) judgeRefusedQueries() {
	for _, p := range j.Processes {
		if r := j.reports[p.ID]; r != nil && r.RefusedQuery != "" {
			j.warn(p.ID, kindCallsRefused, "can't serve %s, because the program of that group's replicas lacks the query or one of "+
				"its fields. Package client repeats such a GET on another process, but other requests fail. Finish the rollout, or "+
				"undo it. If a result's new field may be zero meanwhile, give the query typed.AllowMissingFields", r.RefusedQuery)
		}
	}
}
