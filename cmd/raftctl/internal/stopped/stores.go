package stopped

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/boltopen"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	store "github.com/jraft-go/jraft/snapshot"
)

// This file has the flags that say where a member keeps its log and its snapshots.

// storeFlag is one of those flags.
type storeFlag struct {
	name, usage string
	kind        location.Kind
	isLog       bool
	values      []string
}

func newStoreFlags() []*storeFlag {
	return []*storeFlag{
		{name: "bolt-log", usage: "the member's log is in this bbolt `FILE`", kind: location.Bolt, isLog: true},
		{name: "log-dir", usage: "the member's log is in this `FOLDER`, in the default format", kind: location.Directory, isLog: true},
		{name: "snapshot-dir", usage: "the member's snapshots are in this `FOLDER`", kind: location.Directory},
	}
}

// addStoreFlags gives the flags to a command. Unless hasManyDirs is set, only the command's first argument is a directory.
func (t *dirTool) addStoreFlags(c *cobra.Command, hasManyDirs bool) {
	for _, f := range t.storeFlags {
		usage := f.usage
		if hasManyDirs {
			usage += "; with several directories, put DIR= before it, and repeat the flag"
		}
		c.Flags().StringArrayVar(&f.values, f.name, nil, usage)
	}
	c.PreRunE = func(_ *cobra.Command, args []string) error {
		if !hasManyDirs {
			args = args[:1]
		}
		return t.assignStores(args)
	}
}

// assignStores finds the directory that each value of the flags belongs to.
func (t *dirTool) assignStores(dirs []string) error {
	t.places = map[string]datadir.Places{}
	for _, f := range t.storeFlags {
		for _, value := range f.values {
			dir, path := splitStoreFlag(value, dirs)
			places := t.places[dir]
			place := &places.Snapshots
			if f.isLog {
				place = &places.Log
			}
			switch {
			case dir == "":
				return fmt.Errorf("--%s %s does not say which directory it is for: write --%[1]s DIR=PATH", f.name, value)
			case path == "":
				return fmt.Errorf("--%s has no path", f.name)
			case datadir.IsHost(dir):
				return fmt.Errorf("--%s is not for %s, because a Host keeps all its data in its directory", f.name, dir)
			case place.Kind != "":
				return fmt.Errorf("--%s %s is one too many: %s already has %v", f.name, value, dir, place)
			}
			*place = location.Place{Kind: f.kind, Path: location.Absolute(path)}
			t.places[dir] = places
		}
	}
	return nil
}

// splitStoreFlag splits a value of the form [DIR=]PATH. The directory is empty if it is not known.
func splitStoreFlag(value string, dirs []string) (dir, path string) {
	if named, path, hasDir := strings.Cut(value, "="); hasDir {
		isNamed := func(dir string) bool { return location.Absolute(dir) == location.Absolute(named) }
		if i := slices.IndexFunc(dirs, isNamed); i >= 0 {
			return dirs[i], path
		}
	}
	if len(dirs) == 1 {
		return dirs[0], value
	}
	return "", value
}

// dataDir returns a member's directory, with the stores that the flags name for it.
func (t *dirTool) dataDir(dir string) datadir.Dir {
	return datadir.Dir{Path: dir, Places: t.places[dir], Bolt: boltOpener(), Logger: slog.New(slog.DiscardHandler)}
}

func boltOpener() boltopen.Opener { return boltopen.Of(new(boltlog.Store)) }

// checkStoresExist returns an error if a flag names a path that does not exist, or has the wrong type. Such a slip must not
// pass for lost data.
func (t *dirTool) checkStoresExist(dir string) error {
	for _, p := range []location.Place{t.places[dir].Log, t.places[dir].Snapshots} {
		if p.Kind == "" {
			continue
		}
		info, err := os.Stat(p.Path)
		if err == nil && info.IsDir() != (p.Kind == location.Directory) {
			err = fmt.Errorf("%s has the wrong type: --bolt-log takes a file, and the other flags take a folder", p.Path)
		}
		if err != nil {
			return cli.Failed(err, "correct --bolt-log, --log-dir or --snapshot-dir")
		}
	}
	return nil
}

const (
	// adviceForOwnStore is for a store that raftctl can't open.
	adviceForOwnStore = "raftctl reads only the default stores and the file of package boltlog. For any other store, have the " +
		"program call Node.ResetPeers to recover from a lost quorum, node.Export for its snapshot, and node.Import for a new group"
	// adviceForUnrecordedLog is for a directory without a log, which does not record where the log is.
	adviceForUnrecordedLog = "if the program sets Options.Store, nothing may be lost: name the log with --bolt-log or --log-dir, " +
		"or have the program call Node.ResetPeers or node.Import"
	// adviceForUnrecordedSnapshots is the same for snapshots.
	adviceForUnrecordedSnapshots = "if the program sets Options.Snapshots, nothing may be lost: name them with --snapshot-dir, " +
		"or have the program call Node.ResetPeers"
)

// unopenedFailure explains an error for which [datadir.CantOpenLog] is true.
func unopenedFailure(err error) error {
	unlocated, ok := errors.AsType[*datadir.UnlocatedError](err)
	if !ok {
		return cli.Failed(err, "start the member once with this release, and repeat the command. Or have the program call "+
			"Node.ResetPeers or node.Import")
	}
	var logs, steps []string
	isOpenable := true
	for _, p := range unlocated.Logs {
		switch p.Kind {
		case location.Bolt:
			logs = append(logs, "--bolt-log "+p.Path)
		case location.Directory:
			logs = append(logs, "--log-dir "+p.Path)
		default:
			isOpenable = false
		}
	}
	if len(logs) > 0 {
		steps = append(steps, "name the log that the member used last, or its copy, as in "+strings.Join(logs, " or "))
	}
	if p := unlocated.Snapshots; p.Kind == location.Directory {
		steps = append(steps, "name its snapshots, or their copy, as in --snapshot-dir "+p.Path)
	} else if p.Kind != "" {
		isOpenable = false
	}
	next := strings.Join(steps, ", and ")
	if !isOpenable {
		next = strings.TrimPrefix(next+". If the program only wraps a store of this library, name that with --bolt-log, "+
			"--log-dir or --snapshot-dir. "+adviceForOwnStore, ". ")
	}
	return cli.Failed(err, next)
}

// withNewStores calls fill with the stores that the flags name for a new member, and creates them if necessary. If fill
// fails, withNewStores removes what it has created.
func withNewStores(d datadir.Dir, fill func(datadir.Stores) error) (err error) {
	if err := d.CheckPlacesAreGiven(); err != nil {
		return cli.Failed(err, "name the stores that the program will use with --bolt-log, --log-dir and --snapshot-dir, or "+
			"use an empty directory. "+adviceForOwnStore)
	}
	var created []string
	for _, path := range []string{d.Places.Log.Path, d.Places.Snapshots.Path} {
		if _, err := os.Lstat(path); path != "" && errors.Is(err, fs.ErrNotExist) {
			created = append(created, path)
		}
	}
	stores, err := openStores(d)
	isOpen := err == nil
	if isOpen {
		err = fill(stores)
	}
	if closeErr := closeStores(stores); err == nil || !isOpen {
		return errors.Join(err, closeErr)
	}
	for _, path := range created {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// openStores opens the stores in d.Places. After an error, the caller must still close the result.
func openStores(d datadir.Dir) (s datadir.Stores, err error) {
	m := d.Member
	switch p := d.Places.Log; p.Kind {
	case location.Bolt:
		log, err := boltlog.Open(p.Path, boltlog.Options{Cluster: m.Cluster, Peer: m.ID})
		if err != nil {
			return s, err
		}
		s.Log = log
	case location.Directory:
		log, err := logmanager.OpenDir(p.Path, logmanager.SegmentOptions{Cluster: m.Cluster, Peer: m.ID})
		if err != nil {
			return s, err
		}
		s.Log = log
	}
	if p := d.Places.Snapshots; p.Kind != "" {
		snapshots, err := store.OpenDir(p.Path, store.Options{Cluster: m.Cluster, Group: m.Group, Peer: m.ID})
		if err != nil {
			return s, err
		}
		s.Snapshots = snapshots
	}
	return s, nil
}

func closeStores(s datadir.Stores) (err error) {
	if s.Log != nil {
		err = s.Log.Close()
	}
	if s.Snapshots != nil {
		err = errors.Join(err, s.Snapshots.Close())
	}
	return err
}
