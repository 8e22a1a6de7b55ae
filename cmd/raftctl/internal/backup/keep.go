package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/vfs"
	store "github.com/jraft-go/jraft/snapshot"
)

const (
	// LockName is the file whose lock keeps two runs of backup --keep out of the same directory.
	LockName = ".lock"
	// PendingName is the file name of a backup while it is written and verified. The name is fixed, so that each run
	// replaces the leftover of a killed run, and leftovers can't fill the disk.
	PendingName = "backup.part"
)

// checkKeep validates --keep, and its combination with the other backup arguments. The first parameter is true if
// --keep is on the command line.
func (f backupFlags) checkKeep(given bool, target string) error {
	switch {
	case !given && f.verifyWith != "":
		return errors.New("--verify-with needs --keep; to verify a single file, run PROGRAM inspect verify FILE")
	case !given:
		return nil
	case f.keep < 1:
		return fmt.Errorf("--keep is %d, need at least 1", f.keep)
	case target == cli.StandardStream:
		return errors.New("--keep needs a directory, not the standard output")
	case f.stale || f.partial || len(f.except) > 0 || f.diverged:
		return errors.New("--keep excludes --stale, --partial, --except and --diverged, because such a backup " +
			"must not replace a good one")
	}
	return nil
}

// keepBackup implements backup --keep. It deletes older backups only after the new backup is verified and durable.
func (t *taker) keepBackup(ctx context.Context, dir string, flags backupFlags) error {
	if err := vfs.OS().MkdirAll(filepath.ToSlash(dir)); err != nil {
		return cli.Failed(err, "with --keep, name a directory that this user can write to")
	}
	lock, err := vfs.OS().Lock(filepath.Join(dir, LockName), "raftctl backup")
	if err != nil {
		return cli.Failed(err, "see that no other backup runs, and that this user can write to the directory "+dir)
	}
	defer lock.Close()

	pending := filepath.Join(dir, PendingName)
	defer os.Remove(pending) // This fails harmlessly after the rename.
	added, size, flaw := t.takeVerified(ctx, pending, flags)
	if flaw != nil && added.flaw == "" {
		return flaw
	}
	file := filepath.Join(dir, added.name())
	if err := os.Rename(pending, file); err != nil {
		return err
	}
	if err := vfs.OS().SyncDir(dir); err != nil {
		return err
	}
	if flaw == nil {
		t.reportBackup(ctx)
	}
	kept, err := rotate(dir, added, flags.keep)
	if err != nil {
		err = &cli.Failure{Text: fmt.Sprintf("%s is stored, but older backups could not be deleted: %v", file, err),
			Changed: "yes", Next: "delete them before the disk is full", Code: cli.ExitUnknown, Partly: true}
	}
	if err := cmp.Or(flaw, err); err != nil {
		// The backup is stored, so let the next step of a job copy it.
		return t.deferFailure(err)
	}
	return t.output.Print(map[string]any{"file": file, "bytes": size},
		fmt.Sprintf("done. %s has %d bytes\n%s", file, size, describeKept(dir, kept)))
}

// takeVerified writes a backup to file, and verifies it. A backup that lacks some groups or fails --verify-with causes
// an error, but is still worth keeping. k.flaw is then a file name suffix that marks the problem.
func (t *taker) takeVerified(ctx context.Context, file string, flags backupFlags) (k keptBackup, size int64, err error) {
	began := time.Now()
	// Remove any leftover of an earlier run. If that fails, the exclusive OpenFile below returns an error.
	_ = os.Remove(file)
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return k, 0, err
	}
	err = t.downloadAny(ctx, flags, f)
	gaps, isIncomplete := errors.AsType[cli.Incomplete](err)
	if isIncomplete {
		err = nil
	}
	info, statErr := f.Stat()
	if err = errors.Join(err, f.Sync(), statErr, f.Close()); err != nil {
		return k, 0, err
	}
	life, err := t.verifyChecksums(ctx, file)
	if err != nil {
		return k, 0, err
	}
	k = newKeptBackup(began, life)
	if isIncomplete {
		k.flaw, err = cli.IncompleteSuffix, gaps
	} else if err = verifyWith(ctx, flags.verifyWith, file); err != nil {
		k.flaw = unverifiedSuffix
	}
	return k, info.Size(), err
}

// verifyChecksums reads a backup file as a restore would. It returns the unique ID of the backed-up group or cluster.
func (t *taker) verifyChecksums(ctx context.Context, file string) (life uint64, err error) {
	b, err := Open(ctx, file)
	if err != nil {
		return 0, err
	}
	defer b.Close()
	verify := func(one *backupfile.Backup) error {
		if err := store.VerifyExport(one); err != nil {
			return fmt.Errorf("read %s back: %w", file, err)
		}
		return nil
	}
	if b.Archive == nil {
		return b.Life, verify(b.Backup)
	}
	if err := b.Archive.Each(verify); err != nil {
		return 0, err
	}
	// Fetch the cluster's unique ID after the download, not before it. Otherwise, if the cluster were recreated in
	// between, the new cluster's backup would be labeled with the old cluster's ID.
	return t.client.ClusterLife(ctx)
}

// verifyWith runs "PROGRAM inspect verify FILE", which checks that the user's service can restore the backup.
// It does nothing if program is empty.
func verifyWith(ctx context.Context, program, file string) error {
	if program == "" {
		return nil
	}
	cmd := exec.CommandContext(ctx, program, "inspect", "verify", file)
	// Let the program remove its temporary files. It is killed after the delay, or if the system has no such signal.
	cmd.Cancel = func() error {
		if cmd.Process.Signal(os.Interrupt) != nil {
			return cmd.Process.Kill()
		}
		return nil
	}
	cmd.WaitDelay = remote.GraceTime
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	return &cli.Failure{
		Text: fmt.Sprintf("%s has not accepted the backup, so the file's name ends with %s: %v\n%s",
			program, unverifiedSuffix, cmp.Or(context.Cause(ctx), err), bytes.TrimSpace(out)),
		Next: "see that --verify-with names the program that the members run, and that it has as much memory as a member, " +
			"and room in TMPDIR if it keeps its state on disk",
		Changed: "no", Code: cli.ExitDamage,
	}
}

// reportBackup notifies every reachable member that a backup has succeeded, so that the member's metrics show its time.
// A failed notification only prints a warning: the backup is already stored, and alerts use the latest time on any
// member.
func (t *taker) reportBackup(ctx context.Context) {
	all, err := t.client.EveryProcess(ctx)
	ctx, cancel := context.WithTimeout(ctx, remote.AnswerTime)
	defer cancel()
	errs := make([]error, len(all.Addrs()))
	var requests sync.WaitGroup
	for i, addr := range all.Addrs() {
		requests.Go(func() {
			body, err := all.At(addr).PostToNamed(ctx, remote.Request{Path: "/backup/done", Harmless: true, Host: true})
			errs[i] = err
			if err == nil {
				body.Close()
			}
		})
	}
	requests.Wait()
	if err := cmp.Or(err, errors.Join(errs...)); err != nil {
		fmt.Fprintf(t.output.Messages, "warning: the backup is good, but the metrics of some members won't show it: %s\n",
			cli.Printable(err.Error()))
	}
}
