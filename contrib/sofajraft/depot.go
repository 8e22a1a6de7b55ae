package sofajraft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// depot is a staging store for snapshots in transit. A Java leader's snapshot is fetched into the depot with
// sofa-jraft's calls, and the local member then installs it from there with its own protocol. The local member's
// snapshots take the opposite path.
type depot struct {
	dir    string
	member transport.Member
	epoch  time.Time

	// moving is held while a snapshot is copied into this staging store.
	moving sync.Mutex

	mu sync.Mutex
	// store is nil if it could not be opened again after it was emptied. Get it with depot.use.
	store *snapshot.Files
	// expiry calls depot.expire when the store has not been used for keepUnusedFor.
	expiry *time.Timer
	closed bool
	// offered contains the snapshots that Java followers may download now. The key is the ID at the end of the
	// snapshot's download URI.
	offered map[int64]*offer
	last    int64 // the last reader id that was assigned
}

// keepUnusedFor is how long staged snapshots are kept after their last use, so that a repeated transfer needs no new
// copy. They must not stay forever, because they contain data that the program may have deleted since.
const keepUnusedFor = time.Minute

func openDepot(dir string, m transport.Member) (*depot, error) {
	d := &depot{dir: filepath.Join(dir, string(m.Group)), member: m, epoch: time.Now(),
		offered: map[int64]*offer{}, last: time.Now().UnixNano()}
	err := os.MkdirAll(d.dir, 0o755)
	left, _ := fs.Glob(os.DirFS(d.dir), fetchedPrefix+"*") // temporary files that a crash has left behind
	for _, name := range left {
		err = errors.Join(err, os.Remove(filepath.Join(d.dir, name)))
	}
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.openStore(); err != nil {
		return nil, err
	}
	d.expiry = time.AfterFunc(keepUnusedFor, d.expire)
	return d, nil
}

func (d *depot) storeDir() string { return filepath.Join(d.dir, "snapshots") }

// openStore opens the store, unless it is open. The caller holds d.mu.
func (d *depot) openStore() (err error) {
	if d.store == nil {
		m := d.member
		d.store, err = snapshot.OpenDir(d.storeDir(), snapshot.Options{Cluster: m.Cluster, Group: m.Group, Peer: m.ID, Keep: 1})
	}
	return err
}

// deleteStore closes the store, and deletes its snapshots. The caller holds d.mu.
func (d *depot) deleteStore() error {
	store := d.store
	if store == nil {
		return nil
	}
	d.store = nil
	return errors.Join(store.Close(), os.RemoveAll(d.storeDir()))
}

// use returns the store, and postpones the deletion of its snapshots.
func (d *depot) use() (*snapshot.Files, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, raft.ErrStopped
	}
	d.expiry.Reset(keepUnusedFor)
	err := d.openStore()
	return d.store, err
}

// expire empties the store. It tries again later if a transfer is in progress, or if the disk fails.
func (d *depot) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return
	}
	if len(d.offered) > 0 || !d.moving.TryLock() {
		d.expiry.Reset(keepUnusedFor)
		return
	}
	defer d.moving.Unlock()
	if errors.Join(d.deleteStore(), d.openStore()) != nil {
		d.expiry.Reset(keepUnusedFor)
	}
}

func (d *depot) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, o := range d.offered {
		o.close()
	}
	d.closed = true
	d.expiry.Stop()
	return d.deleteStore()
}

func (d *depot) now() time.Duration { return time.Since(d.epoch) }

func (d *depot) has(last raft.LogID) (raft.SnapshotMeta, bool) {
	store, err := d.use()
	if err != nil {
		return raft.SnapshotMeta{}, false
	}
	all := store.All()
	i := slices.IndexFunc(all, func(m raft.SnapshotMeta) bool { return m.Last == last })
	if i < 0 {
		return raft.SnapshotMeta{}, false
	}
	return all[i], true
}

// collect deletes surplus snapshots after the given snapshot has been staged. The store keeps only its newest snapshot and
// those that are open. So collect opens the given snapshot, which may be older than one from a previous leader.
func (d *depot) collect(staged raft.LogID) error {
	store, err := d.use()
	if err != nil {
		return err
	}
	snap, err := store.Open(staged)
	if err != nil {
		return err
	}
	return errors.Join(store.Collect(d.now()), snap.Close())
}

// source reads part of a file in a Java member's snapshot. eof is true at the end of the file.
type source func(name string, offset, count int64) (data []byte, eof bool, err error)

// fetchBytes is how much sofa-jraft reads at a time.
const fetchBytes = 128 << 10

func copyFile(w io.Writer, read source, name string, count int64) error {
	for offset := int64(0); ; {
		b, eof, err := read(name, offset, count)
		if err == nil {
			_, err = w.Write(b)
		}
		if err != nil {
			return fmt.Errorf("%s, from byte %d: %w", name, offset, err)
		}
		if eof {
			return nil
		}
		if len(b) == 0 {
			return fmt.Errorf("%s: %w at byte %d, although the peer reports more data", name, io.ErrNoProgress,
				offset)
		}
		offset += int64(len(b))
	}
}

// tableBytes is the size limit for the list of a snapshot's files, which is downloaded from a Java leader.
const tableBytes = 4 << 20

type bounded struct{ b []byte }

func (w *bounded) Write(b []byte) (int, error) {
	if len(w.b)+len(b) > tableBytes {
		return 0, fmt.Errorf("%w: a table of more than %d bytes", raft.ErrTooLarge, tableBytes)
	}
	w.b = append(w.b, b...)
	return len(b), nil
}

// fetch downloads a Java member's snapshot into the local staging store, unless it is already there.
func (d *depot) fetch(meta raft.SnapshotMeta, read source) (raft.SnapshotMeta, error) {
	d.moving.Lock()
	defer d.moving.Unlock()
	if here, ok := d.has(meta.Last); ok {
		return here, nil
	}
	var encoded bounded
	if err := copyFile(&encoded, read, wire.TableName, math.MaxInt32); err != nil {
		return meta, err
	}
	var table wire.SnapshotTable
	if err := wire.Decode(encoded.b, &table); err != nil {
		return meta, err
	}
	store, err := d.use()
	if err != nil {
		return meta, err
	}
	w, err := store.Create(meta)
	if err != nil {
		return meta, err
	}
	defer w.Abort()
	for _, f := range table.Files {
		if err := d.addFile(w, f.Name, read); err != nil {
			return meta, err
		}
	}
	done, err := w.Commit()
	if err != nil {
		return meta, err
	}
	return done, d.collect(meta.Last)
}

// fetchedPrefix begins the name of a file that is being fetched.
const fetchedPrefix = "fetched-"

func (d *depot) addFile(w snapshot.Writer, name string, read source) error {
	f, err := os.CreateTemp(d.dir, fetchedPrefix+"*")
	if err != nil {
		return err
	}
	// The temporary file can be removed, because AddFile hard-links or copies it into the snapshot.
	defer os.Remove(f.Name())
	err = errors.Join(copyFile(f, read, name, fetchBytes), f.Close())
	if err == nil {
		err = w.AddFile(name, f.Name())
	}
	return err
}

// copyFromMember copies the local member's snapshot into the staging store, from which Java followers download it. It
// does nothing if the snapshot is already there.
func (d *depot) copyFromMember(ctx context.Context, t *transport.Registry, meta raft.SnapshotMeta) error {
	d.moving.Lock()
	defer d.moving.Unlock()
	if _, ok := d.has(meta.Last); ok {
		return nil
	}
	store, err := d.use()
	if err != nil {
		return err
	}
	in, err := store.Install(meta)
	if err != nil {
		return err
	}
	for !in.Done() && err == nil {
		err = in.Err()
		request, ok := in.NextRequest()
		if err != nil || !ok {
			break
		}
		r := transport.Request{Cluster: d.member.Cluster, Group: d.member.Group, From: d.member.ID,
			To: d.member.ID, Kind: transport.SnapshotRequest, Body: request}
		err = t.Serve(ctx, &r, func(reply []byte, release func()) error {
			defer release()
			return in.HandleReply(request, reply)
		})
	}
	if err == nil {
		_, err = in.Commit()
	}
	if err := errors.Join(err, in.Close()); err != nil {
		return errors.Join(err, store.Collect(d.now()))
	}
	return d.collect(meta.Last)
}

// offer is an open snapshot that a Java follower reads sequentially, file by file.
type offer struct {
	last  raft.LogID
	snap  snapshot.Reader
	table []byte

	mu     sync.Mutex
	name   string // the name of the open file
	file   io.ReadCloser
	at     int64
	next   []byte // a byte that was read ahead to detect the end of the file
	closed bool
}

// offer makes a staged snapshot available for download by a Java follower. It returns the ID that the follower must
// send with its requests. The ID is valid until it is passed to depot.withdraw.
func (d *depot) offer(last raft.LogID) (reader int64, err error) {
	store, err := d.use()
	if err != nil {
		return 0, err
	}
	snap, err := store.Open(last)
	if err != nil {
		return 0, err
	}
	o := &offer{last: last, snap: snap}
	if err := o.describe(); err != nil {
		return 0, errors.Join(err, snap.Close())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last++
	d.offered[d.last] = o
	return d.last, nil
}

// describe encodes the snapshot's metadata and file names in sofa-jraft's format, and stores the result in o.table.
func (o *offer) describe() error {
	if n, err := io.ReadFull(o.snap, make([]byte, 1)); n > 0 {
		return errors.New("the state machine has written a stream, which sofa-jraft does not support: write files, with AddFile")
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	m := o.snap.Meta()
	meta, err := wire.FormatMeta(&m)
	if err != nil {
		return err
	}
	table := wire.SnapshotTable{Meta: &meta}
	for _, name := range o.snap.Files() {
		table.Files = append(table.Files, wire.File{Name: name, Meta: &wire.FileMeta{}})
	}
	o.table = wire.Encode(&table)
	return nil
}

func (d *depot) withdraw(reader int64) {
	d.mu.Lock()
	o := d.offered[reader]
	delete(d.offered, reader)
	d.mu.Unlock()
	if o != nil {
		o.close()
	}
}

func (d *depot) offerOf(reader int64) *offer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.offered[reader]
}

func (o *offer) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closeFile()
	_ = o.snap.Close()
	o.closed = true
}

// read returns a part of a file, and whether that part ends the file.
func (o *offer) read(name string, offset, count int64) (b []byte, eof bool, err error) {
	if name == wire.TableName {
		if offset < 0 || offset > int64(len(o.table)) {
			return nil, false, fmt.Errorf("%w: offset %d of %d bytes", fs.ErrInvalid, offset, len(o.table))
		}
		return o.table[offset:], true, nil
	}
	if offset < 0 || count <= 0 {
		return nil, false, fmt.Errorf("%w: %d bytes from byte %d", fs.ErrInvalid, count, offset)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.seek(name, offset); err != nil {
		return nil, false, err
	}
	// Read one extra byte to find out whether the file ends here.
	b = make([]byte, min(count, fetchBytes)+1)
	n := copy(b, o.next)
	more, err := io.ReadFull(o.file, b[n:])
	n += more
	switch {
	case err == io.EOF || err == io.ErrUnexpectedEOF:
		// The file ends here. This case uses == instead of errors.Is on purpose: a wrapped EOF comes from the snapshot
		// store, and means that the read has failed.
		eof, o.next = true, nil
	case err != nil:
		o.closeFile()
		return nil, false, err
	default:
		n--
		o.next = []byte{b[n]}
	}
	o.at += int64(n)
	return b[:n], eof, nil
}

func (o *offer) closeFile() {
	if o.file != nil {
		_ = o.file.Close() // a read-only file loses nothing if Close fails
	}
	o.file, o.next = nil, nil
}

// seek opens the named file at offset, unless it is already open at that position.
func (o *offer) seek(name string, offset int64) error {
	if o.closed {
		return fs.ErrClosed
	}
	if o.file != nil && o.name == name && o.at == offset {
		return nil
	}
	o.closeFile()
	file, err := o.snap.OpenFile(name)
	if err != nil {
		return err
	}
	o.name, o.file, o.at = name, file, offset
	if _, err = io.CopyN(io.Discard, file, offset); err != nil {
		o.closeFile()
	}
	return err
}
