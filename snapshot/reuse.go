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
		p := newPartialFile(s.files, in.dir, i, &m.files[i])
		in.files = append(in.files, p)
		from := in.findSource(sources, p)
		if err := p.reuse(from, in.addBytes); err != nil {
			return err
		}
		if !from.published && from.path != "" && from.path != p.path {
			// The source belongs to an abandoned installation. Remove it now, because the next file may need the
			// space.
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

// resume prepares the directory of an earlier attempt. It rewrites the manifest, whose sync may have failed (see
// [partialFile.reuse]), and removes any interrupted copy of a file, which must not be published.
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

// donor is a snapshot directory whose files an installation may reuse.
type donor struct {
	dir      string
	manifest *manifest
	snap     *published // must be released; nil if dir belongs to an abandoned installation
}

// donors returns the published snapshots, followed by all abandoned installations except the one called name.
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
	// stream keeps a snapshot's stream from matching a file with the same content. Streams are truncated on removal, so
	// they must never be links to an application's file.
	stream bool
}

func (f *fileInfo) contentID() contentID {
	return contentID{f.Size, string(f.SHA256), f.Name == ""}
}

// sourcesOf lists the files of the donors by content, in the order of the donors.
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

// findSource returns the best source for p's content. It prefers a published snapshot, whose file can be linked, then
// p's own file from an earlier attempt, then an abandoned installation. partialFile.reuse verifies the content of any
// source.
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
