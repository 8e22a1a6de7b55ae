package pebblestate

import (
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// Pebble's manifest is the log of the tables that make up the database. Pebble takes any invalid record for the torn
// end of that log, so after damage it would silently return to an earlier state, and delete the newer tables.
//
// Therefore each sync of a manifest is followed by a seal: an empty file whose name has the manifest's name, size and
// checksum. An edit counts once it is sealed. When the store is opened, the sealed bytes must be intact, and Pebble
// sees no others.

const (
	manifestPrefix = "MANIFEST-"
	sealPrefix     = "seal."
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type seal struct {
	manifest string
	size     int64
	checksum uint32
}

func (s seal) name() string {
	return fmt.Sprintf("%s%s.%d.%08x", sealPrefix, s.manifest, s.size, s.checksum)
}

func parseSeal(name string) (s seal, ok bool) {
	fields := strings.ReplaceAll(strings.TrimPrefix(name, sealPrefix), ".", " ")
	_, err := fmt.Sscanf(fields, "%s %d %x", &s.manifest, &s.size, &s.checksum)
	return s, err == nil && s.size >= 0 && s.name() == name
}

// manifests tracks the seals of a store.
type manifests struct {
	// current is the newest seal of the newest manifest. The manifest before that keeps its seal, previous, because it
	// stays valid until Pebble has moved its own marker. Pebble writes manifests from one goroutine at a time.
	current, previous seal

	mu sync.Mutex
	// verified holds the sealed bytes of the manifest verifiedName, until Pebble has opened that.
	verified     []byte
	verifiedName string
}

func (m *manifests) takeVerified(name string) (content []byte, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if name != m.verifiedName {
		return nil, false
	}
	content, m.verified, m.verifiedName = m.verified, nil, ""
	return content, true
}

// verifyManifest checks the current manifest against its seal, and removes all other seals. The store's directory holds
// the files names.
func (d *disk) verifyManifest(names []string) error {
	manifest, err := atomicfs.ReadMarker(d, d.dir, "manifest")
	if err != nil {
		return err
	}
	var newest seal
	for _, name := range names {
		if s, ok := parseSeal(name); ok && s.manifest == manifest && s.size > newest.size {
			newest = s
		}
	}
	if newest.size == 0 {
		return fmt.Errorf("the marker or the seal of the manifest %q is missing", manifest)
	}
	f, err := d.Open(d.path(manifest))
	if err != nil {
		return err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, newest.size))
	if err != nil {
		return err
	}
	if int64(len(content)) != newest.size || crc32.Checksum(content, castagnoli) != newest.checksum {
		return fmt.Errorf("%s is truncated or has the wrong checksum", manifest)
	}
	d.manifests.current, d.manifests.verified, d.manifests.verifiedName = newest, content, manifest

	// If the last process was killed, the seal or the marker may not be durable yet.
	if err := d.syncDir(d.dir); err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, sealPrefix) && name != newest.name() {
			_ = d.remove(d.path(name))
		}
	}
	return d.err()
}

func (d *disk) removeSeal(s seal) {
	if s.size > 0 {
		_ = d.remove(d.path(s.name()))
	}
}

// manifestFile is a manifest that Pebble writes.
type manifestFile struct {
	vfs.File
	disk    *disk
	written seal
}

func (d *disk) newManifestFile(name string, f vfs.File) vfs.File {
	m := &d.manifests
	d.removeSeal(m.previous)
	m.previous, m.current = m.current, seal{}
	return &manifestFile{File: f, disk: d, written: seal{manifest: name}}
}

func (f *manifestFile) Write(p []byte) (int, error) {
	f.written.size += int64(len(p))
	f.written.checksum = crc32.Update(f.written.checksum, castagnoli, p)
	return f.File.Write(p)
}

func (f *manifestFile) SyncData() error { return f.Sync() }

func (f *manifestFile) Sync() error {
	d, m := f.disk, &f.disk.manifests
	if err := f.File.Sync(); err != nil || f.written == m.current {
		return err
	}
	d.hide(d.createDurably(f.written.name()))
	d.removeSeal(m.current)
	m.current = f.written
	return nil
}
