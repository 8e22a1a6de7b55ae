package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// groupReport shows the members of one group.
type groupReport struct {
	At       time.Time         `json:"time"`
	Answers  []*remote.Status  `json:"answers"`
	Silent   map[string]string `json:"silent"`
	Problems []string          `json:"problems"`
	// Notes are informational messages about addresses that raftctl could not use. They don't count as health problems.
	Notes []string `json:"notes,omitempty"`
	// Health is the group's health as the leader reports it, or nil if there is no such report.
	Health *adminjson.Health `json:"health,omitempty"`

	group *remote.HostedGroup
}

func newGroupReport(v *remote.View) *groupReport {
	r := &groupReport{At: v.At, Answers: v.Answers(), Silent: v.Silent, Problems: remote.Examination{View: v}.Problems()}
	r.Notes = v.Notes
	if len(v.Groups) > 0 {
		r.group = v.Groups[0]
		if h := v.Best().Health; h != nil && h.Leads {
			r.Health = h
		}
	}
	return r
}

// String returns a table of the members, and what is wrong.
func (r *groupReport) String() string {
	var b strings.Builder
	best := r.group.Status
	fmt.Fprintf(&b, "group %s, leader %s, term %d", best.Group, cmp.Or(best.Leader, "none"),
		best.Term)
	if best.Version > 0 {
		fmt.Fprintf(&b, ", version %d", best.Version)
	}
	if best.Sleeping {
		b.WriteString(", sleeping")
	}
	b.WriteString("\n\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	head := "MEMBER\tADDRESS\tROLE\tTERM\tDURABLE\tCOMMITTED\tAPPLIED\tLAG\tHEARD"
	if len(best.Descriptions) > 0 {
		head += "\tVERSION\tLABELS"
	}
	fmt.Fprintln(w, head)
	for _, m := range best.Members {
		fmt.Fprintln(w, strings.Join(append(r.row(&m), described(best, m.ID)...), "\t"))
	}
	w.Flush()
	for _, line := range r.conclusion() {
		fmt.Fprintf(&b, "\n%s", line)
	}
	return strings.TrimRight(b.String(), "\n")
}

func (r *groupReport) row(m *adminjson.Member) []string {
	best, role := r.group.Status, m.Role
	if m.ID == best.Leader {
		role = "leader"
	}
	term, committed, applied, durable := "-", "-", "-", m.Durable
	if m.Applied > 0 {
		applied = fmt.Sprint(m.Applied)
	}
	if own := r.group.Of(m.ID); own != nil {
		s := own.Status
		if m.Role == "voter" {
			role = s.Role
		}
		term, durable = fmt.Sprint(s.Term), max(durable, s.Log.Durable)
		committed, applied = fmt.Sprint(s.Log.Committed), fmt.Sprint(s.Log.Applied)
	}
	role = remote.RoleOf(m, role)
	if m.Witness {
		applied = "-"
	}
	position, lag := "-", "-"
	if durable > 0 {
		position, lag = fmt.Sprint(durable), fmt.Sprint(max(best.Log.Last, durable)-durable)
	}
	return []string{string(m.ID), m.Addr, role, term, position, committed, applied, lag,
		cmp.Or(m.LastHeard, "-")}
}

// conclusion returns the summary lines below the table of members. It omits the leader's estimate of fault tolerance if
// only raftctl sees problems, because the estimate may be stale.
func (r *groupReport) conclusion() (lines []string) {
	if h := r.Health; h != nil {
		if unaware := h.OK && len(r.Problems) > 0; h.CanCommit && !unaware {
			lines = append(lines, "the group commits, and "+remote.SpareText(h.Spare))
		}
	}
	if w := r.group.Status.WitnessLog; w != nil {
		limit := "at most " + health.Size(w.Limit)
		if w.Limit == math.MaxInt64 {
			limit = "without a limit"
		}
		lines = append(lines, fmt.Sprintf("the witness keeps %s of entries that a full voter lacks (%s)",
			health.Size(w.Bytes), limit))
	}
	for _, s := range r.Answers {
		if text := describeData(s); text != "" {
			lines = append(lines, fmt.Sprintf("data of %s: %s", s.ID, text))
		}
	}
	backup := describeLastBackup(r.Answers)
	lines = append(lines, backup...)
	// Only the processes of a cluster have addresses of this form.
	if len(backup) > 1 && strings.Contains(r.group.Best.Addr(), "/~") {
		lines = append(lines, "the processes that the group has left may have those entries: raftctl members, without --group, warns if they don't")
	}
	for _, f := range r.group.Warnings {
		if f.Kind != health.Unreported || r.group.Of(f.Member) == nil {
			// Show all warnings, except "applied index unknown" for a member whose status raftctl has fetched directly.
			lines = append(lines, "warning: "+f.String())
		}
	}
	for _, s := range r.Answers {
		if s.Autopilot != "" {
			lines = append(lines, fmt.Sprintf("autopilot of %s: %s", s.ID, s.Autopilot))
		}
	}
	for _, text := range r.Notes {
		lines = append(lines, "note: "+text)
	}
	switch {
	case len(r.Problems) > 0:
		return append(lines, r.Problems...)
	case !r.group.Leads():
		return append(lines,
			"no problems found, but only the leader knows how the others are: name its address, too")
	}
	return append(lines, "no problems found")
}

// described returns the version and labels of a member as table cells. It returns nil if no member has any.
func described(s *remote.Status, id raft.PeerID) (cells []string) {
	for _, d := range s.Descriptions {
		cells = []string{"-", "-"}
		if d.ID != id {
			continue
		}
		var labels []string
		for name, value := range d.Labels {
			labels = append(labels, name+"="+value)
		}
		slices.Sort(labels)
		return []string{fmt.Sprint(d.Version), cmp.Or(strings.Join(labels, " "), "-")}
	}
	return cells
}
