package snapshot

import (
	"bytes"
	"errors"
	"io/fs"
	"path"

	"github.com/jraft-go/jraft/raft"
)

// prepare sets up the snapshot's files, in the directory of an earlier attempt to install it or in a new directory.
// It reuses any content that other local snapshots already have.
func (in *installation) prepare(m *manifest) error {
	s := in.store
	s.changes.Lock()
	defer s.changes.Unlock()
	name := installName(m.last, m.sum)
	in.manifest, in.dir = m, path.Join(s.dir, name)
	if old, err := s.readManifest(in.dir); err != nil || !bytes.Equal(old.raw, m.raw) {
		if _, err := s.makeEmpty(name); err != nil {
			return err
		}
		if err := writeFile(s.files, path.Join(in.dir, manifestName), m.raw); err != nil {
			return failed("write the manifest", err)
		}
		if err := s.files.SyncDir(in.dir); err != nil {
			return failed("sync "+in.dir, err)
		}
	} else if err := in.resume(); err != nil {
		return err
	}
	donors, err := in.donors(name)
	if err != nil {
		return err
	}
	for _, d := range donors {
		if d.snap != nil {
			defer s.release(d.snap)
		}
	}
	sources := sourcesOf(donors)
	for i := range m.files {
		p := in.newPartialFile(i)
		in.files = append(in.files, p)
		from := in.findSource(sources, p)
		if err := p.reuse(from, in.addBytes); err != nil {
			return err
		}
		if !from.published && from.path != "" && from.path != p.path {
			// Delete the source file, a leftover of an abandoned download, to make room for the next copy.
			if err := s.files.Remove(from.path); err != nil {
				return failed("remove "+from.path, err)
			}
		}
		if p.missing > 0 {
			in.incomplete++
		}
	}
	return s.removeInstalls(func(other string, _ raft.LogID) bool { return other != name })
}

// resume prepares to continue an interrupted snapshot download. It deletes any half-copied temporary file, which must
// not be published with the snapshot. It also rewrites the manifest, whose earlier sync may have failed (see
// [partialFile.reuse]).
func (in *installation) resume() error {
	files, temporary := in.store.files, path.Join(in.dir, copyName)
	if err := files.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return failed("remove "+temporary, err)
	}
	err := writeFile(files, temporary, in.manifest.raw)
	if err == nil {
		err = files.Rename(temporary, path.Join(in.dir, manifestName))
	}
	return failed("write the manifest", err)
}

// donor is a local snapshot directory whose files a download may reuse.
type donor struct {
	dir      string
	manifest *manifest
	// snap is nil for an unfinished download. Otherwise, release it with Files.release after use.
	snap *published
}

// donors returns the local directories whose files this download may reuse: first the complete snapshots, then the
// unfinished downloads. The directory with the given name is left out.
func (in *installation) donors(name string) (donors []donor, err error) {
	s := in.store
	names, _, err := s.listOwn()
	if err != nil {
		return nil, err
	}
	for _, meta := range s.All() {
		if snap, err := s.acquire(meta.Last); err == nil {
			donors = append(donors, donor{path.Join(s.dir, snap.name), snap.manifest, snap})
		}
	}
	for _, other := range names {
		if _, ok := parseName(installPrefix, other); ok && other != name {
			dir := path.Join(s.dir, other)
			if m, err := s.readManifest(dir); err == nil {
				donors = append(donors, donor{dir: dir, manifest: m})
			}
		}
	}
	return donors, nil
}

// contentID identifies the content of a file.
type contentID struct {
	size   int64
	sha256 string
	// stream is true for a snapshot's main state file. It keeps that file from being hard-linked to an identical
	// application file, which removing the snapshot would then truncate.
	stream bool
}

func (f *fileInfo) contentID() contentID {
	return contentID{f.Size, string(f.SHA256), f.Name == ""}
}

// sourcesOf indexes the files of the given snapshot directories by size and hash. Files with equal content are listed
// in the order of their directories.
func sourcesOf(donors []donor) map[contentID][]source {
	sources := map[contentID][]source{}
	for _, d := range donors {
		for i := range d.manifest.files {
			if id := d.manifest.files[i].contentID(); id.size > 0 {
				sources[id] = append(sources[id], source{path.Join(d.dir, contentName(i)), d.snap != nil})
			}
		}
	}
	return sources
}

// findSource returns a local file that may save downloading p. It prefers a complete snapshot's file, which can be
// hard-linked, then an earlier partial download of p, then a file of another unfinished download. The caller verifies
// the content.
func (in *installation) findSource(sources map[contentID][]source, p *partialFile) source {
	exists := func(name string) bool {
		file, err := in.store.files.OpenRead(name)
		return err == nil && file.Close() == nil
	}
	started := exists(p.path)
	id := p.contentID()
	for ; len(sources[id]) > 0; sources[id] = sources[id][1:] { // drops the sources that no longer exist
		s := sources[id][0]
		if started && !s.published {
			break
		}
		if exists(s.path) {
			return s
		}
	}
	if started {
		return source{path: p.path}
	}
	return source{}
}
