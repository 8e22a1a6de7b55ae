package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func (h *handler) changeMembers(
	ctx context.Context, _ http.ResponseWriter, r *http.Request,
) (any, error) {
	changes, err := parseChanges(r.Form)
	if err != nil {
		return nil, badRequest(err)
	}
	if err := h.awaitLeader(ctx); err != nil {
		return nil, err
	}
	if isFromPage(r) {
		if err := h.checkChangeLasts(changes); err != nil {
			return nil, err
		}
	}
	c, err := h.node.ChangePeers(ctx, changes...)
	if err != nil {
		return nil, err
	}
	s := h.node.Status()
	// Report the configuration that ChangePeers returned, because this member's status may still have the old one.
	s.Configuration = c
	return membershipOf(&s, h.node.Health()), nil
}

var changeNames = []string{
	"add", "learner", "promote", "demote", "remove", "addr", "priority", "replace", "if-index",
	"witness",
}

// parseChanges converts the form parameters of a request into membership changes. [changeNames] lists the parameters.
func parseChanges(form url.Values) (changes []node.Change, err error) {
	peers := map[string][]raft.Peer{}
	for _, name := range []string{"replace", "learner", "add", "addr"} {
		if peers[name], err = message.SplitPeers(form[name]); err != nil {
			return nil, fmt.Errorf("%w: %s: %w", raft.ErrBadConfiguration, name, err)
		}
	}
	for _, id := range form["witness"] {
		if !givePriority(raft.PeerID(strings.TrimSpace(id)), raft.Witness, peers["add"], peers["learner"],
			peers["replace"]) {
			return nil, fmt.Errorf("witness=%s is not the id of a peer in add, learner or replace", id)
		}
	}
	for _, text := range form["priority"] {
		id, number, _ := strings.Cut(text, "=")
		priority, err := strconv.Atoi(number)
		if err != nil {
			return nil, fmt.Errorf("priority=%s is not ID=NUMBER", text)
		}
		if !givePriority(raft.PeerID(id), priority, peers["add"], peers["learner"], peers["replace"]) {
			changes = append(changes, node.SetPriority(raft.PeerID(id), priority))
		}
	}
	voters, learners := peers["replace"], peers["learner"]
	if len(voters) > 0 {
		changes = append(changes, node.Replace(voters, learners))
	} else if len(learners) > 0 {
		changes = append(changes, node.AddLearner(learners...))
	}
	if added := peers["add"]; len(added) > 0 {
		changes = append(changes, node.Add(added...))
	}
	for name, change := range map[string]func(...raft.PeerID) node.Change{
		"promote": node.Promote, "demote": node.Demote, "remove": node.Remove,
	} {
		for _, id := range form[name] {
			changes = append(changes, change(raft.PeerID(strings.TrimSpace(id))))
		}
	}
	for _, p := range peers["addr"] {
		changes = append(changes, node.SetAddr(p.ID, p.Addr))
	}
	// Reject an empty or repeated if-index. Ignoring it would make the membership change unconditional.
	if form.Has("if-index") {
		text := strings.TrimSpace(strings.Join(form["if-index"], ","))
		index, err := strconv.ParseUint(text, 10, 64)
		if err != nil || index == 0 {
			return nil, fmt.Errorf("if-index=%s is not a configuration_index", text)
		}
		changes = append(changes, node.IfIndex(raft.Index(index)))
	}
	return changes, nil
}

// givePriority sets the priority of the peer with this ID in all lists, and reports whether it has done so. It leaves a peer
// alone that already has another priority.
func givePriority(id raft.PeerID, priority int, lists ...[]raft.Peer) (found bool) {
	for _, list := range lists {
		for i := range list {
			if list[i].ID == id && (list[i].Priority == 0 || list[i].Priority == priority) {
				list[i].Priority, found = priority, true
			}
		}
	}
	return found
}

func (h *handler) transfer(
	ctx context.Context, _ http.ResponseWriter, r *http.Request,
) (any, error) {
	if err := h.awaitLeader(ctx); err != nil {
		return nil, err
	}
	to := raft.PeerID(r.Form.Get("to"))
	if isFromPage(r) {
		if err := h.checkTransferLasts(to); err != nil {
			return nil, err
		}
	}
	leader, err := h.node.TransferLeadership(ctx, to)
	if err != nil {
		return nil, err
	}
	return map[string]raft.PeerID{"leader": leader}, nil
}

func (h *handler) snapshot(
	ctx context.Context, _ http.ResponseWriter, _ *http.Request,
) (any, error) {
	if err := h.checkFull(); err != nil {
		return nil, err
	}
	meta, err := h.node.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snapshotOf(&meta), nil
}

func (h *handler) backup(
	ctx context.Context, w http.ResponseWriter, r *http.Request,
) (any, error) {
	if err := h.checkFull(); err != nil {
		return nil, err
	}
	mode := node.Stale
	if r.Form.Get("stale") != "true" {
		mode = node.ReadIndex
		if err := h.awaitLeader(ctx); errors.Is(err, raft.ErrNoLeader) {
			return nil, adviseStale(err)
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// A snapshot store of the program's own may send more than the head of its backup announces.
	sendsLength := handle.Open(h.node).UsesSnapshotFiles() && canSendLength(w)
	out, backup := &body{w: w, sendsLength: sendsLength}, h.node.Backup
	if r.Form.Get("diverged") == "true" {
		backup = h.node.BackupDiverged
	}
	_, err := backup(ctx, out, node.Mode(mode))
	if errors.Is(err, callerr.ErrOnlyStaleBackup) {
		err = adviseStale(err)
	}
	return nil, out.end(r, err)
}

func adviseStale(err error) error {
	return fmt.Errorf("%w; with stale=true (raftctl backup --stale) the backup has what this member has applied", err)
}

// body streams a response body, and records whether anything was written.
type body struct {
	w     http.ResponseWriter
	begun bool
	// sendsLength requires the body to be an export of snapshot.Files, whose first write has the whole manifest.
	sendsLength bool
}

// Write implements io.Writer.
func (b *body) Write(p []byte) (int, error) {
	if b.sendsLength && !b.begun {
		b.announceLength(p)
	}
	b.begun = true
	return b.w.Write(p)
}

// announceLength sets Content-Length from the head of an export. The client then notices a backup that breaks off, even if
// the process dies before [abort] can run.
func (b *body) announceLength(head []byte) {
	if size, err := snapshot.SizeOfExport(bytes.NewReader(head)); err == nil {
		b.w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
}

// end returns err, for the caller to send to the client. If the response has already begun, an error aborts the
// connection instead.
func (b *body) end(r *http.Request, err error) error {
	if err != nil && b.begun {
		abort(b.w, r)
	}
	return err
}

func (h *handler) restore(
	ctx context.Context, _ http.ResponseWriter, r *http.Request,
) (any, error) {
	if err := h.checkFull(); err != nil {
		return nil, err
	}
	hold, err := switchOf(r, "hold")
	if err != nil {
		return nil, err
	}
	if err := h.awaitLeader(ctx); err != nil { // fail before the client uploads the whole backup
		return nil, err
	}
	file, err := backupfile.Open(r.Body)
	if err != nil {
		if errors.Is(err, raft.ErrCorrupt) && strings.Contains(r.Header.Get("Content-Type"), "form") {
			err = fmt.Errorf("%w. With curl, use --data-binary @FILE or -T FILE: -d and -F change it", err)
		}
		if errors.Is(err, raft.ErrCorrupt) && handle.Open(h.node).HasCustomSnapshots() {
			// The cause is not wrapped, because its advice would be to use another backup.
			err = fmt.Errorf("this route reads only backups in the format of package snapshot. If the store in Options.Snapshots has "+
				"a format of its own, the backup may be intact: pass it to Node.Restore. Read in the default format: %s", err.Error())
		}
		return nil, badRequest(err)
	}
	if h.reserveRoom != nil {
		s := h.node.Status()
		release, err := h.reserveRoom(ctx, s.Group, s.Configuration.Members(), file.Size)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	var backup io.Reader = file
	if hold {
		if backup, err = snapshot.HoldExport(backup); err != nil {
			return nil, badRequest(err)
		}
		awaitSchemas(ctx, h.node)
	} else if r.Form.Has("hold") {
		backup = node.Act(backup)
	}
	if err := h.node.Restore(ctx, backup); err != nil {
		return nil, err
	}
	if h.restored != nil {
		if err := h.restored(ctx, h.node.Status().Group); err != nil {
			return nil, err
		}
	}
	return map[string]bool{"restored": true}, nil
}
