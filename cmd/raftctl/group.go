package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
)

// status is what a member answers to GET /status.
type status struct {
	ID       string   `json:"id"`
	Group    string   `json:"group"`
	Life     string   `json:"life"`
	Origin   string   `json:"origin"`
	Role     string   `json:"role"`
	Leader   string   `json:"leader"`
	Term     uint64   `json:"term"`
	Sleeping bool     `json:"sleeping"`
	Problems []string `json:"problems"`
	Log      struct {
		Last, Durable, Committed, Applied uint64
	}
	Index      uint64   `json:"configuration_index"`
	Members    []member `json:"members"`
	ChangingTo string   `json:"changing_to"`
	CatchingUp []string `json:"catching_up"`
	TransferTo string   `json:"transfer_to"`
	Health     *health  `json:"health"` // nil: the member runs a release that gives no verdict

	CaughtUpTo map[string]uint64 `json:"caught_up_to"`

	Version      uint32        `json:"version"`
	Descriptions []description `json:"descriptions"`

	Autopilot string `json:"autopilot"`
	Starting  bool   `json:"starting"` // only the autopilot answers: the member does not run yet
	Seeking   bool   `json:"seeking"`

	raw json.RawMessage
}

// MarshalJSON returns what the member has answered.
func (s *status) MarshalJSON() ([]byte, error) { return s.raw, nil }

type snapshot struct {
	Index uint64 `json:"index"`
	Bytes int64  `json:"bytes"`
}

type member struct {
	ID        string   `json:"id"`
	Addr      string   `json:"addr"`
	Role      string   `json:"role"`
	Priority  int      `json:"priority,omitempty"`
	Durable   uint64   `json:"durable"`
	Applied   uint64   `json:"applied"`
	LastHeard string   `json:"last_heard"`
	Problems  []string `json:"problems"`
}

type description struct {
	ID      string
	Version uint32
	Labels  map[string]string
}

// described returns the version and the labels of a member as cells of a table, if any member has
// some.
func (s *status) described(id string) (cells []string) {
	for _, d := range s.Descriptions {
		if cells = []string{"-", "-"}; d.ID != id {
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

func (s *status) names() string {
	var list []string
	for _, m := range s.Members {
		list = append(list, m.ID+" ("+m.Role+")")
	}
	return strings.Join(list, ", ")
}

// view is a group as its members see it.
type view struct {
	At      time.Time         `json:"time"`
	Answers []*status         `json:"answers"`
	Silent  map[string]string `json:"silent"` // the addresses without an answer, and why
	// Problems has one line for each thing that an operator should know.
	Problems []string `json:"problems"`
	Health   *health  `json:"health,omitempty"` // the verdict of the leader
}

// look asks all members. It fails if none answers.
func (c *client) look(ctx context.Context) (*view, error) {
	v := &view{At: time.Now(), Silent: map[string]string{}}
	answers, errs := make([]*status, len(c.addrs)), make([]error, len(c.addrs))
	var asked sync.WaitGroup
	for i, addr := range c.addrs {
		asked.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, readTime)
			defer cancel()
			answers[i], errs[i] = c.status(ctx, addr)
		})
	}
	asked.Wait()
	for i, err := range errs {
		switch {
		case isAbsent(err): // if it should have the group, the leader misses it
			errs[i] = nil
		case err != nil:
			v.Silent[c.addrs[i]] = err.Error()
		default:
			v.Answers = append(v.Answers, answers[i])
		}
	}
	if len(v.Answers) == 0 {
		return v, c.unanswered(errors.Join(errs...))
	}
	best := v.best()
	if best.Health != nil && best.Health.Leads {
		v.Health = best.Health
	}
	v.Problems = v.problems(best)
	return v, nil
}

// largestGroup returns the answers of the group that most are from. The addresses may name members
// of another one, whose terms and indexes mean nothing in this one.
func (v *view) largestGroup() (largest []*status) {
	for _, first := range v.Answers {
		group := []*status{first}
		for _, s := range v.Answers {
			if s != first && !slices.ContainsFunc(group, s.inOtherGroup) {
				group = append(group, s)
			}
		}
		if len(group) > len(largest) {
			largest = group
		}
	}
	return largest
}

func (s *status) inOtherGroup(than *status) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return s.Group != than.Group || differ(s.Life, than.Life) || differ(s.Origin, than.Origin)
}

// best returns the status of the leader, or else of the member with the newest configuration.
func (v *view) best() *status {
	return slices.MaxFunc(v.largestGroup(), func(a, b *status) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Term, b.Term),
			cmp.Compare(a.Index, b.Index))
	})
}

// rank prefers a leader, who knows more than the others.
func (s *status) rank() int {
	if s.Role == "leader" {
		return 1
	}
	return 0
}

// of returns what a member says about itself, or nil.
func (v *view) of(id string) *status {
	for _, s := range v.largestGroup() {
		if s.ID == id && !s.Starting {
			return s
		}
	}
	return nil
}

// String returns a table of the members, and what is wrong.
func (v *view) String() string {
	var b strings.Builder
	best := v.best()
	leader := best.Leader
	if leader == "" {
		leader = "none"
	}
	fmt.Fprintf(&b, "group %s, leader %s, term %d", best.Group, leader, best.Term)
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
		fmt.Fprintln(w, strings.Join(append(v.row(best, &m), best.described(m.ID)...), "\t"))
	}
	w.Flush()
	for _, line := range v.conclusion() {
		fmt.Fprintf(&b, "\n%s", line)
	}
	return strings.TrimRight(b.String(), "\n")
}

func (v *view) row(best *status, m *member) []string {
	role, heard := m.Role, m.LastHeard
	if m.ID == best.Leader {
		role = "leader"
	}
	term, committed, applied, durable := "-", "-", "-", m.Durable
	if m.Applied > 0 {
		applied = fmt.Sprint(m.Applied)
	}
	if s := v.of(m.ID); s != nil {
		if m.Role == "voter" {
			role = s.Role
		}
		term, durable = fmt.Sprint(s.Term), max(durable, s.Log.Durable)
		committed, applied = fmt.Sprint(s.Log.Committed), fmt.Sprint(s.Log.Applied)
	}
	position, lag := "-", "-"
	if durable > 0 {
		position, lag = fmt.Sprint(durable), fmt.Sprint(max(best.Log.Last, durable)-durable)
	}
	if heard == "" {
		heard = "-"
	}
	return []string{m.ID, m.Addr, role, term, position, committed, applied, lag, heard}
}

func (t *tool) membersCommand() *cobra.Command {
	var check bool
	var spare uint
	c := &cobra.Command{Use: "members", Short: "Show who is a member, who leads, and what is wrong",
		Long: `With --check the exit code says whether a member may be stopped now: 0 if the group commits,
and every member is reachable, caught up and applying. Name the addresses of all members.

A group of one or two voters never has a voter to spare, so waiting would not help. It passes
when all is well, unless you add --spare 1.

For processes that run many groups it shows the processes, and --check says whether one of them may
be stopped: all of the above holds for every group. Name the addresses of all processes.`,
		Args: cobra.NoArgs,
		RunE: action(func(ctx context.Context, _ []string) error {
			v, err := t.survey(ctx)
			if err != nil {
				return err
			}
			err = t.print(v, v.String())
			if check || spare > 0 {
				err = errors.Join(err, v.check(spare))
			}
			return err
		})}
	c.Flags().BoolVar(&check, "check", false,
		"for scripts: exit with 1 unless a member may be stopped")
	c.Flags().UintVar(&spare, "spare", 0, "like --check, and the group must tolerate the failure of "+
		"this many voters")
	return c
}

func (t *tool) topCommand() *cobra.Command {
	var interval time.Duration
	c := &cobra.Command{Use: "top", Short: "Show the members live, until Ctrl-C", Args: cobra.NoArgs,
		Long: `Name the addresses of all members, so that each can say how it is: the leader alone knows
only how far the others are.`,
		RunE: action(func(ctx context.Context, _ []string) error {
			if interval <= 0 {
				return failed(fmt.Errorf("--interval is %v", interval), "use a positive time, such as 1s")
			}
			return t.watch(ctx, interval)
		})}
	c.Flags().DurationVar(&interval, "interval", time.Second, "between two looks")
	return c
}

// home clears a terminal, and moves the cursor to the top left corner.
const home = "\x1b[H\x1b[2J"

func (t *tool) watch(ctx context.Context, interval time.Duration) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		v, err := t.survey(ctx)
		if ctx.Err() != nil {
			return nil
		}
		text := ""
		if err != nil {
			text = err.Error()
		} else {
			text = v.String()
		}
		text = time.Now().Format(time.TimeOnly) + "  " + text + "\n"
		if isTerminal(t.out) && !t.json {
			fmt.Fprint(t.out, home)
		}
		if err := t.print(v, text); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
