package pebblestate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
)

// A store's directory holds Pebble's files, the seals of manifest.go, and these.
const (
	// formatPrefix and formatVersion name an empty file. It is created last, so a directory without it holds no store.
	formatPrefix  = "format."
	formatVersion = 1
	// suspectFile is an empty file that makes OpenStore verify all tables.
	suspectFile = "suspect"
	tempPrefix  = "scratch."
	lockFile    = "LOCK"
	// markerPrefix begins the files with which Pebble names its current manifest and its format.
	markerPrefix = "marker."
)

// Validate lets [kv.CheckForHost] refuse wrong settings before any store is opened.
func (e engine) Validate() error {
	if e.cacheBytes < minCacheBytes || e.cacheBytes > maxCacheBytes {
		return fmt.Errorf("pebblestate.Cache is %d bytes; want 1 MiB to 4 TiB, such as 256 << 20", e.cacheBytes)
	}
	return nil
}

// OpenStore implements [kv.Engine].
func (e engine) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	if err := e.Validate(); err != nil {
		return nil, err
	}
	if o.Dir == "" {
		return nil, errors.New("pebblestate needs node.Options.Dir, below which it keeps the state")
	}
	d := newDisk(ctx, e.fs, o.Dir, cmp.Or(o.Logger, slog.Default()).With("dir", o.Dir))
	d.isCopy, d.onFull = o.CopyOf != "", o.Full
	if err := d.makeDir(d.dir); err != nil {
		return nil, err
	}
	s := &store{disk: d, compactor: newCompactor(d), writer: make(chan struct{}, 1)}
	s.rewriter = newRewriter(s)
	err := d.retryWhileFull(func() (err error) {
		s.lock, err = d.FS.Lock(d.path(lockFile))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("can't lock the state in %s, which another member may be using: %w", d.dir, err)
	}

	s.resources, s.release = e.takeResources(o.Budget)
	d.warmer = &s.resources.warmer
	wasSuspect := false
	if d.isCopy {
		err = s.openCopy(o.CopyOf)
	} else {
		wasSuspect, err = s.open()
	}
	if err == nil {
		err = d.start(func(err error) {
			d.logger.Error("the state on disk has failed", "err", err)
			if o.Failed != nil {
				o.Failed(err)
			}
		})
	}
	if err == nil {
		s.lookups.db, s.lookups.maxIdle = s.db, s.resources.idleLookups
		s.startBackground()
		if o.Opened != nil {
			o.Opened(s)
		}
		return s, nil
	}

	_ = s.Close()
	if errors.Is(err, raft.ErrCorrupt) {
		return nil, d.setAside(err)
	}
	if wasSuspect && errors.Is(err, errUnreadable) && isMediumError(err) {
		return nil, d.setAside(d.corrupt(err))
	}
	return nil, err
}

func (s *store) startBackground() {
	ctx, cancel := context.WithCancel(context.Background())
	s.background.Go(func() {
		// Pebble panics if the compactor schedules a compaction that the rewriter has canceled.
		defer cancel()
		s.compactor.run(s.db, s.resources.compactions, s.lookups.reset)
	})
	if !s.disk.isCopy {
		s.background.Go(func() { s.rewriter.run(ctx) })
		s.background.Go(func() { s.verifyDaily(ctx) })
	}
}

// open opens or creates the database. It also reports whether an earlier read has made the store suspect.
func (s *store) open() (wasSuspect bool, err error) {
	d := s.disk
	names, err := d.List(d.dir)
	if err != nil {
		return false, err
	}
	wasSuspect = slices.Contains(names, suspectFile)
	exists, err := d.checkFormat(names)
	if err != nil {
		return wasSuspect, err
	}
	for _, name := range names {
		if strings.HasPrefix(name, tempPrefix) || (!exists && isOwnFile(name)) {
			_ = d.remove(d.path(name))
		}
	}
	if exists {
		err = d.explain(d.verifyManifest(names))
	} else {
		err = d.syncDir(d.dir)
	}
	if err != nil {
		return wasSuspect, err
	}

	s.options = pebbleOptions(d, s.compactor, s.resources)
	s.options.ErrorIfNotExists = exists
	d.isCreating.Store(!exists)
	s.db, err = pebble.Open(d.dir, s.options)
	d.isCreating.Store(false)
	switch {
	case err != nil && exists:
		return wasSuspect, d.explain(err)
	case err != nil:
		return false, fmt.Errorf("creating the state in %s: %w", d.dir, cmp.Or(d.err(), err))
	case !exists:
		if err := d.syncDir(d.dir); err != nil {
			return false, err
		}
		return false, d.createDurably(formatPrefix + strconv.Itoa(formatVersion))
	case wasSuspect:
		return true, d.explain(s.verifySuspect())
	}
	return false, nil
}

// isOwnFile reports whether an unfinished creation of a store may have left the file.
func isOwnFile(name string) bool {
	prefixes := []string{manifestPrefix, sealPrefix, suspectFile, markerPrefix, "OPTIONS-", "temporary."}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

// explain returns the cause of an error that was met while opening an existing store. That is damage only if the file
// system has reported nothing else, because Pebble doesn't always keep the cause in its errors.
func (d *disk) explain(err error) error {
	if err == nil {
		return nil
	}
	if ctxErr := d.ctx.Err(); ctxErr != nil && errors.Is(err, ctxErr) {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(d.err(), d.accessErr, d.corrupt(err))
}

// checkFormat reports whether the files names are a store, and refuses a store of a newer release.
func (d *disk) checkFormat(names []string) (exists bool, err error) {
	newer := func(what string, found, known int) error {
		return fmt.Errorf("%w: the state in %s has %s %d, but this program reads only up to %d; run the release that wrote it",
			raft.ErrFormat, d.dir, what, found, known)
	}
	for _, name := range names {
		suffix, isFormat := strings.CutPrefix(name, formatPrefix)
		version, err := strconv.Atoi(suffix)
		if !isFormat || err != nil {
			continue
		}
		if version > formatVersion {
			return false, newer("the format", version, formatVersion)
		}
		exists = true
	}
	if !exists {
		if slices.ContainsFunc(names, isTable) {
			return false, d.corrupt(errors.New("the file that names the format is missing"))
		}
		return false, nil
	}
	marker, err := atomicfs.ReadMarker(d, d.dir, "format-version")
	if err != nil {
		return false, d.explain(err)
	}
	if version, err := strconv.Atoi(marker); err == nil && version > int(pebbleFormat) {
		return false, newer("Pebble's format", version, int(pebbleFormat))
	}
	return true, nil
}

// makeDir durably creates dir and its missing parents.
func (d *disk) makeDir(dir string) error {
	parent := d.PathDir(dir)
	if _, err := d.FS.Stat(parent); isNotExist(err) && parent != dir {
		if err := d.makeDir(parent); err != nil {
			return err
		}
	}
	if err := d.write(func() error { return d.FS.MkdirAll(dir, 0o700) }); err != nil {
		return err
	}
	return d.syncDir(parent)
}

// setAside moves a closed, damaged store out of the way. Its result wraps raft.ErrCorrupt only if that has succeeded.
func (d *disk) setAside(damage error) error {
	target := kv.DamagedDir(d.dir)
	err := d.FS.RemoveAll(target)
	if err == nil {
		err = d.FS.Rename(d.dir, target)
	}
	if err == nil {
		err = syncDir(d.FS, d.PathDir(d.dir))
	}
	if err != nil {
		return fmt.Errorf("the state is damaged (%v), and can't be moved to %s: %w", damage, target, err)
	}
	return fmt.Errorf("%w; the files were moved to %s", damage, target)
}
