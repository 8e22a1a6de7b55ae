package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// healthReport is what an operator sees. Each line begins with the machine that reports it, in brackets.
type healthReport struct {
	problems []string
	// remarks has the warnings and the explanations.
	remarks []string
}

func (h healthReport) String() string {
	return strings.Join(slices.Concat(h.problems, h.remarks), " | ")
}

func addLines[T any](to *[]string, m *machine, findings ...T) {
	for _, f := range findings {
		*to = append(*to, fmt.Sprintf("[%s] %v", m.id, f))
	}
}

func (w *world) health() (h healthReport) {
	if w.setup.layer == clusters {
		return w.clusterHealth()
	}
	for _, m := range w.running() {
		p := m.process.Load()
		if p.pilot != nil && p.pilot.Doing() != "" {
			addLines(&h.remarks, m, "autopilot: "+p.pilot.Doing())
		}
		var isConfirmed bool
		if p.host != nil {
			own := p.host.Health()
			addLines(&h.problems, m, own.Problems...)
			addLines(&h.remarks, m, own.Warnings...)
			isConfirmed = own.OK()
		} else if n := w.member(m, firstGroup); n != nil {
			own := n.Health()
			addLines(&h.problems, m, own.Problems...)
			addLines(&h.remarks, m, own.Warnings...)
			isConfirmed = own.OK() && own.CanCommit == own.Leads
		}
		if !isConfirmed && len(h.problems) == 0 {
			addLines(&h.problems, m, "its health is not confirmed")
		}
	}
	return h
}

func (w *world) clusterHealth() (h healthReport) {
	m := w.via()
	v, err := w.viewCluster(context.Background())
	if err != nil {
		addLines(&h.problems, m, err)
		return h
	}
	for _, f := range v.Health.Problems {
		addLines(&h.problems, m, fmt.Sprintf("%s: %s: %s %v", f.Member, f.Kind, f.Text, f.Examples))
	}
	for _, f := range v.Health.Warnings {
		addLines(&h.remarks, m, fmt.Sprintf("%s: %s: %s %v", f.Member, f.Kind, f.Text, f.Examples))
	}
	if !v.Health.OK || len(v.Repair.Moves)+v.Repair.Pending > 0 {
		addLines(&h.problems, m, fmt.Sprintf("ok=%t, repair %+v", v.Health.OK, v.Repair))
	}
	return h
}

// checkHealth returns the health report as an error, unless that report has no problem.
func (w *world) checkHealth() error {
	if h := w.health(); len(h.problems) > 0 {
		return errors.New(h.String())
	}
	return nil
}
