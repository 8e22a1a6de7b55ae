package backupfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// The backup of several groups is a tar archive: first the table of contents, then an ordinary
// backup of each group, in the order of the table. A tar archive that is cut between two files
// looks complete, so only the table can tell.
const (
	contentsName     = "groups.json"
	archiveMagic     = contentsName + "\x00" // tar begins with the name of the first file
	archiveVersion   = 1
	maxContentsBytes = 128 << 20 // a million groups with the longest ids

	// concurrency is how many groups are backed up or restored at once. A small group spends its time
	// waiting for syncs and round trips.
	concurrency = 8
	// smallBytes is the largest backup that is held in memory, so that the next one can be read.
	smallBytes = 1 << 20
)

// Contents says what an archive holds.
type Contents struct {
	Version int            `json:"version"`
	Cluster string         `json:"cluster"`
	Time    time.Time      `json:"time"`   // when the backup began
	Groups  []raft.GroupID `json:"groups"` // sorted
}

// fileName is the name of a group's backup. The number keeps "a" and "A" apart when the archive is
// unpacked, and makes ".." harmless.
func fileName(i int, g raft.GroupID) string { return fmt.Sprintf("%06d-%s.backup", i+1, g) }

// Source writes the backup of a group. It returns soon when ctx ends.
type Source func(ctx context.Context, g raft.GroupID, w io.Writer) error

// WriteArchive writes the backups of groups, which are sorted, and verifies each on its way. It
// calls source concurrently, and holds no backup in memory.
func WriteArchive(
	ctx context.Context, w io.Writer, cluster string, groups []raft.GroupID, source Source,
) error {
	ctx, cancel := context.WithCancel(ctx)
	var sources sync.WaitGroup
	defer sources.Wait()
	defer cancel()
	begin := func(g raft.GroupID) *io.PipeReader {
		r, w := io.Pipe()
		sources.Go(func() {
			defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
			w.CloseWithError(source(ctx, g, w))
		})
		return r
	}

	out := bufio.NewWriter(w) // it remembers an error, which a reader may drop with the last bytes
	a := archiveWriter{tar.NewWriter(out), Contents{
		archiveVersion, cluster, time.Now().UTC().Truncate(time.Second), groups,
	}}
	if err := a.writeContents(); err != nil {
		return err
	}
	var begun []*io.PipeReader
	for i, g := range groups {
		for len(begun) < min(concurrency, len(groups)-i) {
			begun = append(begun, begin(groups[i+len(begun)]))
		}
		if err := a.writeGroup(i, begun[0]); err != nil {
			return fmt.Errorf("group %s: %w", g, err)
		}
		begun = begun[1:]
	}
	if err := a.tar.Close(); err != nil {
		return err
	}
	return out.Flush()
}

type archiveWriter struct {
	tar *tar.Writer
	Contents
}

func (a *archiveWriter) create(name string, size int64) error {
	return a.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: a.Time})
}

func (a *archiveWriter) writeContents() error {
	text, err := json.MarshalIndent(a.Contents, "", "  ")
	if err == nil {
		err = a.create(contentsName, int64(len(text)))
	}
	if err == nil {
		_, err = a.tar.Write(text)
	}
	return err
}

func (a *archiveWriter) writeGroup(i int, r io.Reader) error {
	b, err := a.open(i, r)
	if err != nil {
		return err
	}
	if err := a.create(fileName(i, b.Group), b.Size); err != nil {
		return err
	}
	if err := snapshot.VerifyExport(io.TeeReader(b, a.tar)); err != nil {
		return err
	}
	_, err = io.Copy(a.tar, b) // nothing is left but the result of the source
	return err
}

// open opens what must be the backup of group i.
func (c *Contents) open(i int, r io.Reader) (*Backup, error) {
	b, err := openBackup(bufio.NewReader(r))
	if err == nil && (b.Cluster != c.Cluster || b.Group != c.Groups[i]) {
		err = fmt.Errorf("%w: in its place is the backup of group %s of cluster %q", raft.ErrCorrupt,
			b.Group, b.Cluster)
	}
	return b, err
}

// Archive is the backup of several groups, with a sound table of contents.
type Archive struct {
	Contents
	tar *tar.Reader
}

// OpenArchive reads the table of contents of an archive, which may be compressed with gzip.
func OpenArchive(r io.Reader) (*Archive, error) {
	_, a, err := OpenEither(r)
	if err == nil && a == nil {
		err = fmt.Errorf("%w: this is the backup of one group, and not of a Host: restore it into "+
			"that group", raft.ErrCorrupt)
	}
	return a, err
}

func openArchive(r io.Reader) (*Archive, error) {
	a := &Archive{tar: tar.NewReader(r)}
	if _, err := a.tar.Next(); err != nil {
		return nil, cutShort(err)
	}
	text, err := io.ReadAll(io.LimitReader(a.tar, maxContentsBytes))
	if err != nil {
		return nil, cutShort(err)
	}
	err = json.Unmarshal(text, &a.Contents)
	if a.Version > archiveVersion {
		return nil, fmt.Errorf("%w: the archive has version %d, and this release reads version %d",
			raft.ErrFormat, a.Version, archiveVersion)
	}
	for i := 0; err == nil && i < len(a.Groups); i++ {
		if err = a.Groups[i].Validate(); i > 0 && a.Groups[i-1] >= a.Groups[i] {
			err = errors.New("the groups are not sorted")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s in the archive: %w", raft.ErrCorrupt, contentsName, err)
	}
	return a, nil
}

// cutShort marks the errors of tar itself, and leaves those of its source as they are.
func cutShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, tar.ErrHeader) {
		return fmt.Errorf("%w: the archive is damaged or incomplete: %w", raft.ErrCorrupt, err)
	}
	return err
}

// Each reads the rest of the archive, and calls use with the backup of each group: concurrently, if
// they are small. After the first error it begins no further call.
func (a *Archive) Each(use func(*Backup) error) error {
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var users sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for i, g := range a.Groups {
		if slots <- struct{}{}; failed.Err() != nil {
			break
		}
		finish := func(err error) {
			if err != nil {
				fail(fmt.Errorf("group %s: %w", g, err))
			}
			<-slots
		}
		switch b, inMemory, err := a.next(i); {
		case err != nil:
			finish(err)
		case inMemory:
			users.Go(func() { finish(use(b)) })
		default:
			finish(use(b))
		}
	}
	users.Wait()
	if failed.Err() != nil {
		return context.Cause(failed)
	}
	if _, err := a.tar.Next(); err == nil {
		return fmt.Errorf("%w: the archive has files that %s does not list", raft.ErrCorrupt,
			contentsName)
	} else if !errors.Is(err, io.EOF) {
		return cutShort(err)
	}
	return nil
}

func (a *Archive) next(i int) (b *Backup, inMemory bool, err error) {
	header, err := a.tar.Next()
	if err != nil {
		return nil, false, cutShort(err)
	}
	if b, err = a.open(i, archived{a.tar}); err != nil {
		return nil, false, err
	}
	if b.Size != header.Size {
		return nil, false, cutShort(tar.ErrHeader)
	}
	if b.Size > smallBytes {
		return b, false, nil
	}
	data, err := io.ReadAll(b)
	b.Reader = bytes.NewReader(data)
	return b, true, err
}

// archived reads a file in an archive.
type archived struct{ tar *tar.Reader }

// Read implements io.Reader.
func (a archived) Read(p []byte) (int, error) {
	n, err := a.tar.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = cutShort(err)
	}
	return n, err
}
