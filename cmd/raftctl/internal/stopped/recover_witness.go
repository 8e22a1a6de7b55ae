package stopped

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/backup"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// findRemovedWitnesses flags the data directories that belonged to removed witnesses. A removed witness no longer lists
// itself, so only the other members' configurations show its role.
func (r *recovery) findRemovedWitnesses() {
	for _, d := range r.Directories {
		_, member := d.report.Configuration.Peer(d.ID)
		lists := func(other *directory) bool { return other.report.Configuration.IsWitness(d.ID) }
		d.Witness = d.Witness || (!member && slices.ContainsFunc(r.Directories, lists))
	}
}

// aheadOfSurvivor reports whether d belongs to a witness whose log is newer than that of the member being recovered.
func (r *recovery) aheadOfSurvivor(d *directory) bool {
	return d.Witness && r.survivor.report.LastLed.Less(d.report.LastLed)
}

// chooseWitness looks for a witness with newer entries that can be appended to the log of the member being recovered.
// Among several, it picks the witness with the newest log.
func (r *recovery) chooseWitness() {
	for _, d := range r.Directories {
		if !r.aheadOfSurvivor(d) || (r.witness != nil && !raft.LogID(r.witness.Last).Less(raft.LogID(d.Last))) {
			continue
		}
		if err := r.survivor.source().CheckWitnessLog(d.source()); err != nil {
			r.unusedLogs = append(r.unusedLogs, fmt.Sprintf("The log of the witness %s is longer, up to entry %v, "+
				"but %v.\nWith a backup of entry %d or later, --backup keeps its entries. Otherwise keep a copy: "+
				"raftctl dir log %s shows them.", d.ID, raft.LogID(d.Last), err, d.First-1, d.Dir))
			continue
		}
		r.witness, r.Witness = d, d.ID
	}
}

// recoverFromBackup creates the data directory dirs[0] for the group's only voter. It combines a backup with the log of
// the witness in dirs[1].
func (t *dirTool) recoverFromBackup(ctx context.Context, file string, dirs []string, voters []raft.Peer, yes bool) error {
	if len(dirs) != 2 || len(voters) != 1 {
		return cli.Failed(errors.New("--backup needs a new directory, the directory of the witness, and one --voter"),
			"run raftctl dir recover NEW-DIR WITNESS-DIR --backup FILE --voter ID=HOST:PORT")
	}
	w, err := t.inspectGroup(dirs[1], false)
	if err != nil {
		return err
	}
	if !w.Witness {
		return cli.Failed(fmt.Errorf("%s is not the intact directory of a witness", w.Dir),
			"name the new directory first, and that of the witness second")
	}
	members := &w.report.Configuration
	if err := errors.Join(message.CheckNoWitness(members, voters), (&raft.Configuration{Voters: voters}).Validate(),
		message.CheckNewPeers(members, voters, address.Check)); err != nil {
		return cli.Failed(err, "correct --voter")
	}
	if err := t.refuseIfLed(ctx, w); err != nil {
		return err
	}
	b, err := backup.Open(ctx, file)
	if err != nil {
		return err
	}
	defer b.Close()
	if b.Archive != nil || b.Cluster != w.Cluster || b.Group != w.Group {
		return cli.Failed(fmt.Errorf("%s is not a backup of group %s%s", file, w.Group, cli.OfCluster(w.Cluster)),
			"name a backup of the witness's group")
	}
	id := voters[0].ID
	target := t.dataDir(dirs[0])
	target.Member, target.ReadOnly = transport.Member{Cluster: w.Cluster, Group: w.Group, ID: id}, !yes
	var meta raft.SnapshotMeta
	unpack := func(s datadir.Stores) (err error) {
		meta, err = target.UnpackForRecovery(s, b, w.source())
		return err
	}
	if yes {
		err = withNewStores(target, unpack)
	} else {
		err = unpack(datadir.Stores{})
	}
	if errors.Is(err, datadir.ErrNotContinued) {
		if raft.LogID(w.Last).Less(meta.Last) {
			return cli.Failed(err, "make a new group from this backup with raftctl dir import")
		}
		return cli.Failed(err, "name a later backup of this group, or make a new group from this one with raftctl dir import")
	}
	if err != nil {
		return dirFailure(target.Path, err)
	}
	unpacked := &directory{Dir: target.Path, Cluster: w.Cluster, Group: w.Group, ID: id, Last: position(meta.Last),
		report: &datadir.Report{Places: target.Places, Configuration: meta.Configuration, LastLed: meta.Last}}
	r := &recovery{Changed: yes, Survivor: id, Dir: target.Path, Directories: []*directory{unpacked, w}, Witness: w.ID,
		survivor: unpacked, voters: voters, witness: w}
	r.listLost()
	if yes {
		return t.finishRecovery(r)
	}
	r.Members = (&raft.Configuration{Voters: voters}).String()
	return t.output.Print(r, r.String())
}
