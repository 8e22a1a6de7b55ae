package stopped

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

const recoverHelp = `For a group in which a majority of the voters has lost its data for good. Every acknowledged
command that is not in the log of the chosen survivor is lost.

Recover the directory with the longest log, and start the other survivors unchanged. A voter with a
longer log refuses the recovery, or stays out if it starts only after the election.

1. Make sure that the lost members are stopped, and stay stopped: if they can still form a majority,
   there are two groups from then on. If one of their disks can be saved, save it instead.
2. Stop the survivors, and copy their directories to one machine. If they are too large for that,
   compare the last entries that raftctl dir status shows, and go on with the newest one alone, and
   with a --voter for each survivor.
3. Run this command with all of them. It chooses the one with the longest log, by the term of the
   last entry and then by its index, and says what it would do.
4. Run it again with --yes. It changes the directory of the chosen one only. Before that it copies
   the log to DIR/recover-TIME, and it writes to DIR/audit.log what it does.
5. Put that directory back, and start the members that the command names.

A witness has no state, so it is never chosen, and is no member afterwards. Name its directory all
the same: if its log continues that of the chosen survivor, the recovery keeps every entry in it.

If no full member's directory is left, or none connects to the witness's log, a backup may:

  raftctl dir recover NEW-DIR WITNESS-DIR --backup FILE --voter ID=HOST:PORT

This makes the directory of the only voter from the backup and the witness's later entries.

If RAFTCTL_ADDR is set, the command asks those members, and refuses while the group has a leader.
If it can't ask them, as with a wrong password, it only warns.

For processes that run many groups, name the directories of ALL that survive: any other counts as
lost. Each group without a majority gets its own longest log, so every directory may change. Groups
that have a majority are left alone. --voter needs --group.`

func (t *dirTool) recoverCommand() *cobra.Command {
	var yes bool
	var voters, except []string
	var backupFile string
	c := &cobra.Command{Use: "recover DIR...", Args: cobra.MinimumNArgs(1),
		Short: "Let the survivors of a lost quorum continue, with the longest log", Long: recoverHelp,
		RunE: cli.Action(func(ctx context.Context, dirs []string) error {
			peers, err := message.SplitPeers(voters)
			if err != nil {
				return cli.Failed(err, "correct --voter")
			}
			if backupFile != "" {
				return t.recoverFromBackup(ctx, backupFile, dirs, peers, yes)
			}
			if t.group == "" && len(peers) == 0 && slices.ContainsFunc(dirs, datadir.IsHost) {
				return t.recoverHosts(ctx, dirs, cli.Items(except...), yes)
			}
			if len(except) > 0 {
				return cli.Failed(errors.New("--except is for recovering all groups of Hosts"),
					"leave it out")
			}
			r := &recovery{Changed: yes}
			for _, dir := range dirs {
				d, err := t.inspectGroup(dir, false)
				if err != nil {
					return err
				}
				r.Directories = append(r.Directories, d)
			}
			if err := r.decide(peers); err != nil {
				if !t.output.JSON {
					fmt.Fprintln(t.output.Out, cli.Printable(r.comparison()))
				}
				return err
			}
			if err := t.refuseIfLed(ctx, r.survivor); err != nil {
				return err
			}
			return t.finishRecovery(r)
		})}
	c.Flags().StringVar(&backupFile, "backup", "", "a backup `FILE` that the log of the witness continues")
	c.Flags().StringArrayVar(&voters, "voter", nil, "a voter from now on, as `ID=HOST:PORT`: the "+
		"chosen survivor, and others that have data and will be started (default: all whose "+
		"directories are given)")
	cli.ExceptFlag(c, &except)
	return cli.YesFlag(c, &yes)
}

// finishRecovery validates a planned recovery with a dry run, carries it out if r.Changed is set, and prints the
// result.
func (t *dirTool) finishRecovery(r *recovery) error {
	next, err := r.apply(true)
	if errors.Is(err, raft.ErrBadConfiguration) && r.removed {
		return cli.Failed(fmt.Errorf("%w: %s was removed from the group, and lacks all writes since then", err, r.Survivor),
			fmt.Sprintf("correct --voter: to recover from it all the same, name it with --voter %s=HOST:PORT", r.Survivor))
	}
	if errors.Is(err, raft.ErrBadConfiguration) {
		return cli.Failed(err, "correct --voter")
	}
	if err != nil {
		return dirFailure(r.survivor.Dir, err)
	}
	if r.Changed {
		if _, err := r.apply(false); err != nil {
			return &cli.Failure{Text: err.Error(), Changed: "maybe", Code: cli.ExitUnknown,
				Next: "look at the last lines of " + r.survivor.Dir + "/audit.log, and repeat the command"}
		}
	}
	next.Index = 0
	r.Members = next.String()
	return t.output.Print(r, r.String())
}

// refuseIfLed returns an error if the group stored in data directory d still has a leader, according to any running
// member. It returns nil if no member answers, because members should be stopped for a recovery.
func (t *dirTool) refuseIfLed(ctx context.Context, d *directory) error {
	c := t.clientForRecovery()
	if c == nil {
		return nil
	}
	v := lookAtMembers(ctx, c, d)
	t.warnOfUnasked(v.Refusals...)
	conf := &d.report.Configuration
	own := remote.Identity{Name: d.Group, Life: adminjson.Hex(conf.Life), Origin: adminjson.Hex(uint64(conf.Origin))}
	for _, s := range v.Answers() {
		if s.Leader != "" && !own.Differs(remote.Identity{Name: s.Group, Life: s.Life, Origin: s.Origin}) {
			return cli.Failed(fmt.Errorf("there is no need to recover: %s says that %s leads the group",
				s.ID, s.Leader), "start "+string(d.ID)+" as it is, or with an empty directory. To recover "+
				"a copy that will never reach that group, unset "+remote.AddrVariable)
		}
	}
	return nil
}

// clientForRecovery returns a client for the addresses in the environment, or nil if there are no usable ones.
func (t *dirTool) clientForRecovery() *remote.Client {
	if cli.Getenv(remote.AddrVariable) == "" {
		return nil
	}
	c, err := new(cli.ClientFlags).Client()
	if err != nil {
		t.warnOfUnasked(err)
		return nil
	}
	return c
}

// warnOfUnasked tells the operator that the check for running members has failed. The recovery continues, because it must
// not depend on a password or a certificate.
func (t *dirTool) warnOfUnasked(causes ...error) {
	if err := errors.Join(causes...); err != nil {
		fmt.Fprintf(t.output.Messages, "warning: the group may still have a leader, because raftctl can't ask all members in %s. "+
			"Make sure that they are stopped, or there are two groups:\n%s\n", remote.AddrVariable, cli.Printable(err.Error()))
	}
}

// recovery is the plan and the result of raftctl dir recover for one group.
type recovery struct {
	Changed     bool         `json:"changed"`
	Survivor    raft.PeerID  `json:"survivor"`
	Dir         string       `json:"dir"`
	Members     string       `json:"members"` // the configuration after the recovery
	Lost        []string     `json:"lost"`    // the members that must never start again with their data
	Directories []*directory `json:"directories"`
	// Witness is the ID of the witness, if any, whose newer entries are appended to the log of the recovered member.
	Witness raft.PeerID `json:"witness,omitempty"`

	survivor *directory
	voters   []raft.Peer
	// intact is set if a majority of the voters still have their data, so that no recovery is needed.
	intact bool
	// removed is set if the survivor is no member, and so is not among the default voters.
	removed bool
	witness *directory
	// unusedLogs has a message for each witness whose newer entries can't be used in the recovery, with the reason.
	unusedLogs []string
}

// decide chooses the new voters and the survivor, the member from whose data the group continues. It fails if no data
// directory is usable, or if recovery is unnecessary because a majority of the voters still have their data.
func (r *recovery) decide(voters []raft.Peer) error {
	if err := r.checkSameGroup(); err != nil {
		return err
	}
	r.findRemovedWitnesses()
	for _, d := range r.Directories {
		if d.usable() && (r.survivor == nil || d.hasMoreThan(r.survivor) || d.replacesDiverged(r.survivor, voters)) {
			r.survivor = d
		}
	}
	if !slices.ContainsFunc(r.Directories, func(d *directory) bool { return !d.Witness }) {
		return &cli.Failure{Text: "a witness has no state to continue with", Changed: "no", Code: cli.ExitDamage,
			Next: "name the directory of a full member. If none is left, name a backup with --backup, or " +
				"make a new group from one with raftctl dir import"}
	}
	if r.survivor == nil {
		next := "make a new group from the newest snapshot: raftctl dir export, then raftctl dir import"
		if i := slices.IndexFunc(r.Directories, func(d *directory) bool { return d.StateDir != "" }); i >= 0 {
			next = "make a new group from a state on disk: " + r.Directories[i].inspectCommand() + ", then raftctl dir import"
		}
		for _, d := range r.Directories {
			if advice := d.adviceIfElsewhere(); advice != "" {
				next = advice + ". Otherwise " + next
				break
			}
		}
		return &cli.Failure{Text: "no directory has a sound log with all of the state", Changed: "no", Next: next, Code: cli.ExitDamage}
	}
	if at := slices.IndexFunc(r.Directories, r.survivor.ledApartFrom); at >= 0 {
		ids := fmt.Sprint(r.survivor.ID, " and ", r.Directories[at].ID)
		r.survivor = nil
		return cli.Failed(errors.New(ids+" have had leaders under different recoveries, so their terms don't tell which log is newer"),
			"read both logs with raftctl dir log, and name only the directories whose writes you keep")
	}
	r.Survivor, r.Dir = r.survivor.ID, r.survivor.Dir
	before := &r.survivor.report.Configuration
	newest := before
	r.chooseWitness()
	if r.witness != nil {
		// Use the witness's configuration, because its log is newer. The member being recovered may have missed a
		// membership change, even its own removal.
		newest = &r.witness.report.Configuration
	}
	// An earlier recovery must be replaced, even if there is a majority, if it has left out the witness's entries. So must one that
	// has had no leader, if the operator now names other voters, because one voter's refusal blocks its election.
	startsOver := len(voters) > 0 && before.Recovery == raft.LogID(r.survivor.Last) &&
		!message.SameVoters(before, &raft.Configuration{Voters: voters})
	mustRepeat := startsOver || (r.witness != nil && r.survivor.outvotes(r.witness))
	if here := r.majorityOf(newest); here != "" && !mustRepeat {
		return r.refuseForMajority(here)
	}
	if newest.IsVoter(r.Survivor) {
		before = newest
	}
	r.voters = voters
	if len(voters) == 0 {
		for _, d := range r.Directories {
			if p, member := before.Peer(d.ID); member && d.usable() && (d.counts(before) || d == r.survivor) {
				r.voters = append(r.voters, p)
			}
		}
	}
	_, member := before.Peer(r.Survivor)
	r.removed = !member && len(voters) == 0
	for _, d := range r.Directories {
		if d != r.survivor && d.givenUp() && (&raft.Configuration{Voters: voters}).IsVoter(d.ID) {
			return cli.Failed(fmt.Errorf("%s was given up in an earlier recovery, and would never vote", d.ID),
				"leave it out of --voter, and add it later with an empty directory")
		}
		if d.outvotes(r.survivor) && (&raft.Configuration{Voters: r.voters}).IsVoter(d.ID) {
			return cli.Failed(fmt.Errorf("an earlier recovery on %s could overwrite the newer entries of %s", d.ID, r.Survivor),
				"name the other voters with --voter, and add it later with an empty directory")
		}
	}
	r.listLost()
	return nil
}

// refuseForMajority returns the error for a group in which the given voters can elect a leader. It sets r.intact unless
// one of the directories must not be started.
func (r *recovery) refuseForMajority(voters string) error {
	var outvoting []string
	for _, d := range r.Directories {
		if d.outvotes(r.survivor) {
			outvoting = append(outvoting, string(d.ID))
		}
	}
	if ids := strings.Join(outvoting, ", "); ids != "" {
		return cli.Failed(fmt.Errorf("%s are a majority, but an earlier recovery on %s could overwrite their newer entries",
			voters, ids), "start that majority, and never start this group on "+ids+" again with its old data")
	}
	r.intact = true
	text := "there is no need to recover: " + voters + " are a majority, and have their data"
	next := "start them: the group continues, and nothing is lost. If their addresses have " +
		"changed, give all of them the new ones in Options.Peers"
	if len(r.unusedLogs) > 0 {
		text += ".\n" + strings.Join(r.unusedLogs, "\n")
		if !r.survivor.report.Configuration.Founded() {
			next = "start them only if you can do without the witness's entries, which an earlier recovery has left out"
		}
	}
	return cli.Failed(errors.New(text), next)
}

// listLost lists the members that the recovery excludes.
func (r *recovery) listLost() {
	members := r.survivor.report.Configuration.Members()
	if r.witness != nil {
		members = slices.Concat(members, r.witness.report.Configuration.Members())
	}
	r.Lost = []string{}
	for _, p := range members {
		stays := slices.ContainsFunc(r.voters, func(v raft.Peer) bool { return v.ID == p.ID })
		if !stays && !slices.Contains(r.Lost, string(p.ID)) {
			r.Lost = append(r.Lost, string(p.ID))
		}
	}
}

// usable reports whether the member could lead with what is in the directory.
func (d *directory) usable() bool {
	return d.report.LogError == nil && !d.report.LacksState && d.Last.Index > 0 && !d.Witness
}

// counts returns false if d belongs to a voter of c whose vote is invalid, for example because its disk was replaced.
func (d *directory) counts(c *raft.Configuration) bool {
	return !c.IsVoter(d.ID) || c.Counts(d.ID, d.report.HardState.Incarnation)
}

// givenUp reports whether the member has stopped permanently, because an earlier recovery from a lost quorum excluded
// it.
func (d *directory) givenUp() bool {
	return d.report.HardState.Incarnation == message.GivenUpIncarnation
}

func (r *recovery) checkSameGroup() error {
	ids := map[raft.PeerID]string{}
	var first *directory
	for _, d := range r.Directories {
		if err := d.report.ForeignError; err != nil {
			return cli.Failed(fmt.Errorf("%s: %w", d.Dir, err), "")
		}
		if d.report.LogError != nil {
			continue
		}
		if first == nil {
			first = d
		}
		if d.Cluster != first.Cluster || d.Group != first.Group {
			return cli.Failed(fmt.Errorf("%s is of group %s%s, but %s of group %s%s", d.Dir, d.Group,
				cli.OfCluster(d.Cluster), first.Dir, first.Group, cli.OfCluster(first.Cluster)),
				"name only directories of one group")
		}
		if other := ids[d.ID]; other != "" {
			return cli.Failed(fmt.Errorf("%s and %s are both of member %s", other, d.Dir, d.ID),
				"name only the directory that the member has used last")
		}
		ids[d.ID] = d.Dir
		if at := slices.IndexFunc(r.Directories, d.ofOtherLife); at >= 0 {
			return cli.Failed(fmt.Errorf("%s and %s are of two groups with one name: one was bootstrapped "+
				"again, or imported from a backup", d.Dir, r.Directories[at].Dir),
				"name only directories of the group whose data is right")
		}
	}
	return nil
}

// hasMoreThan reports whether d has the newer log. A recovery that has found no leader only breaks a tie.
func (d *directory) hasMoreThan(other *directory) bool {
	if own, theirs := d.report.LastLed, other.report.LastLed; own != theirs {
		return theirs.Less(own)
	}
	return raft.LogID(other.Last).Less(raft.LogID(d.Last))
}

// ledApartFrom reports whether the last leaders of two usable logs were elected under two different recoveries.
func (d *directory) ledApartFrom(other *directory) bool {
	return other.usable() && message.AreTwoRecoveries(d.report.LedUnder, other.report.LedUnder)
}

// replacesDiverged reports whether d has the same log as a survivor whose state has diverged, and can lead in its place. The
// chosen survivor sends its state to each new member. voters is empty unless the operator has named the new voters.
func (d *directory) replacesDiverged(other *directory, voters []raft.Peer) bool {
	if len(voters) == 0 {
		voters = d.report.Configuration.Members()
	}
	mayLead := func(p raft.Peer) bool { return p.ID == d.ID && p.Priority != raft.NeverLeader }
	return d.Last == other.Last && other.diverged() && !d.diverged() && slices.ContainsFunc(voters, mayLead)
}

// outvotes reports whether d would win an election against a better log, with the entry of an earlier recovery.
func (d *directory) outvotes(better *directory) bool {
	return d.usable() && raft.LogID(better.Last).Less(raft.LogID(d.Last))
}

// ofOtherLife reports whether two data directories belong to different groups that only share a name, as after a second
// bootstrap or an import. The logs of such groups can't be compared.
func (d *directory) ofOtherLife(than *directory) bool {
	a, b := &d.report.Configuration, &than.report.Configuration
	differ := func(x, y uint64) bool { return x != 0 && y != 0 && x != y }
	return d.Last.Term > 0 && than.Last.Term > 0 &&
		(differ(a.Life, b.Life) || differ(uint64(a.Origin), uint64(b.Origin)))
}

// majorityOf checks whether enough voters of c still have their data to elect a leader. If so, it returns their IDs,
// separated by commas. Otherwise it returns "".
func (r *recovery) majorityOf(c *raft.Configuration) string {
	var here []string
	has := func(voters []raft.Peer) bool {
		n := 0
		for _, d := range r.Directories {
			voter := slices.ContainsFunc(voters, func(p raft.Peer) bool { return p.ID == d.ID })
			// Don't count a witness if there is a gap between the best full member's log and the witness's log. The
			// witness would win the election, but could not bring anyone up to date.
			gap := r.aheadOfSurvivor(d) && d.First > r.survivor.Last.Index+1 &&
				d.report.Base != r.survivor.report.Configuration.SkipTo
			if voter && d.report.LogError == nil && d.counts(c) && !gap && !d.outvotes(r.survivor) {
				n++
				here = append(here, string(d.ID))
			}
		}
		return n > len(voters)/2
	}
	if !has(c.Voters) || (c.Joint() && !has(c.Outgoing)) {
		return ""
	}
	slices.Sort(here)
	return strings.Join(slices.Compact(here), ", ")
}

// strangersToSurvivor lists the voters that stay in the group, but whose stored configuration does not list the
// recovered member (r.Survivor) as a voter.
func (r *recovery) strangersToSurvivor() string {
	var ids []string
	for _, d := range r.Directories {
		stays := slices.ContainsFunc(r.voters, func(p raft.Peer) bool { return p.ID == d.ID })
		if stays && d != r.survivor && !d.report.Configuration.IsVoter(r.Survivor) {
			ids = append(ids, string(d.ID))
		}
	}
	return strings.Join(ids, ", ")
}

// uncompared lists the new voters whose directories were not given.
func (r *recovery) uncompared() string {
	var ids []string
	for _, p := range r.voters {
		if !slices.ContainsFunc(r.Directories, func(d *directory) bool { return d.ID == p.ID }) {
			ids = append(ids, string(p.ID))
		}
	}
	return strings.Join(ids, ", ")
}

// comparison formats one line per data directory, with its last entry. An asterisk marks the directory from which the
// group is recovered.
func (r *recovery) comparison() string {
	var b strings.Builder
	for _, d := range r.Directories {
		mark, state := " ", "last entry "+raft.LogID(d.Last).String()
		if d == r.survivor {
			mark = "*"
		}
		switch {
		case d.report.LogError != nil:
			state = d.Damage[0].What
		case d.Witness:
			state += ", but it is a witness, and has no state"
		case d.report.LacksState:
			state += strings.TrimSuffix(", but its snapshots are damaged or missing; "+d.adviceIfElsewhere(), "; ")
		case d.diverged():
			state += ", but its state has diverged: if it is chosen, the others may get that state"
		case d.givenUp():
			state += "; it was given up in an earlier recovery"
		}
		fmt.Fprintf(&b, "%s %s  %s  %s\n", mark, or(d.ID, "unknown"), d.Dir, state)
	}
	return strings.TrimRight(b.String(), "\n")
}

// String says what happens, or has happened, and what to do next.
func (r *recovery) String() string {
	lines := []string{r.comparison(), ""}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if slices.ContainsFunc(r.Directories, r.aheadOfSurvivor) {
		add("The longest log of a full member (*) is that of %s.", r.Survivor)
	} else {
		add("The longest log (*) is that of %s.", r.Survivor)
	}
	if ids := r.uncompared(); ids != "" {
		add("It was NOT compared with the log of %s. A longer log there blocks the recovery, or keeps its member out if that starts late.\n"+
			"Recover only ONE directory, the one whose last entry in raftctl dir status is the newest, and leave the others unchanged.", ids)
	}
	lines = append(lines, r.unusedLogs...)
	if note := r.survivor.stateNote(); note != "" {
		add("Make sure that %s has its state, which is %s.", r.Survivor, note)
	}
	last := r.survivor.Last
	if w := r.witness; w != nil {
		last = w.Last
		add("The log of the witness %s is longer, and continues it. Its entries are kept.", w.ID)
	}
	add("Every acknowledged command after entry %v is lost.", raft.LogID(last))
	add("Members from now on: %s", r.Members)
	lost := strings.Join(r.Lost, ", ")
	if lost != "" {
		add("No longer members: %s. Those that still run must be stopped, or there are two groups.", lost)
	}
	if !r.Changed {
		add("\nNothing was changed. To do it, repeat the command with --yes.")
		return strings.Join(lines, "\n")
	}
	add("\ndone. What to do next:")
	if r.survivor.Group == clusterdir.GroupID {
		add("%s", afterDirectoryRecovery)
		return strings.Join(lines, "\n")
	}
	add("1. Start %s with %s.", r.Survivor, r.Dir)
	if len(r.voters) > 1 {
		add("   Start the other members from now on, too, with their own directories.")
	}
	if ids := r.strangersToSurvivor(); ids != "" {
		add("   %s is a new voter to %s, so the first election takes a few seconds longer. If you set\n"+
			"   Options.StrictMembership, give them the members from now on in Options.Peers.",
			r.Survivor, ids)
	}
	add("2. Write something, and check your data: what was acknowledged last may be missing.")
	add("3. Add new members with raftctl add, with empty directories and new ids.")
	if lost != "" && datadir.IsHost(r.Dir) {
		add("4. Never start this group on %s again with its old data.", lost)
	} else if lost != "" {
		add("4. Remove the old directories of %s. Never start a member with one of them.", lost)
	}
	return strings.Join(lines, "\n")
}
