package processes

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/vfs"
)

var fileSystems = flag.String("file-systems", "", "the file systems for TestWayBackOnRealFileSystems, such as ext4,xfs,btrfs")

// drill is a sole member on disk with default settings, on a volume of its own.
type drill struct {
	*group
	m      *member
	volume string
	// Just i+1 notes exist at moments[i].
	moments []time.Time
	backups []drillBackup
}

type drillBackup struct {
	path string
	// at is the last moment before the backup.
	at time.Time
}

const (
	segmentBytes = 64 << 20
	archiveBytes = 1 << 30
	minFreeBytes = 768 << 20
)

func TestWayBackOnRealFileSystems(t *testing.T) {
	if *fileSystems == "" {
		t.Skip("writes 3 GiB to each file system; name them with -file-systems")
	}
	for kind := range strings.SplitSeq(*fileSystems, ",") {
		t.Run(kind, func(t *testing.T) {
			d := &drill{volume: mountRecommendedVolume(t, kind)}
			d.group = startNotes(t, func() string { return d.volume }, "disk")
			d.m = d.members[0]
			// The archive fills up, and then turns over twice.
			d.write(3*archiveBytes + 3*segmentBytes)
			require.NotContains(t, d.m.Log(), "short of room", "the recommended disk is too small")
			require.Greater(t, d.archivedBytes(), int64(archiveBytes-2*segmentBytes))
			d.runShort()
			d.recoverAtTenMoments()
		})
	}
}

func mountRecommendedVolume(t *testing.T, kind string) string {
	manual, err := os.ReadFile("../../../../docs/operate/SIZING.md")
	require.NoError(t, err)
	size := regexp.MustCompile(`a disk of (\d+) GiB`).FindSubmatch(manual)
	require.NotNil(t, size, "the manual recommends no size")
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	for _, words := range [][]string{
		{"truncate", "-s", string(size[1]) + "G", image}, {"mkfs." + kind, "-q", image}, {"mount", "-o", "loop", image, dir},
	} {
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Skipf("needs root, a loop device and %s: %s: %v: %s", kind, words[0], err, out)
		}
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

// write lengthens the log, with notes and scheduled backups in between.
func (d *drill) write(bytes int64) {
	const paddings = 8
	for ; bytes > 0; bytes -= paddings * paddingBytes {
		for range paddings {
			d.await("the log is padded", "POST", d.m.url("/padding"), nil)
		}
		n := len(d.moments)
		d.writeNotes(n, n+1)
		d.moments = append(d.moments, time.Now())
		if n%8 == 0 {
			d.backups = append(d.backups, drillBackup{d.backUp(d.m), d.moments[n]})
			d.await("the backup is reported", "POST", d.m.url("/raft/backup/done"), nil)
		}
	}
}

// archivedBytes requires an archive without a hole.
func (d *drill) archivedBytes() (sum int64) {
	entries, err := os.ReadDir(filepath.Join(d.m.dir, "log"))
	require.NoError(d.t, err)
	var last uint64
	for _, entry := range entries {
		if f, ok := logarchive.Parse(entry.Name()); ok {
			require.True(d.t, last == 0 || f.Segment == last+1, "the archive has a hole: %v", entries)
			sum, last = sum+f.Bytes, f.Segment
		}
	}
	return sum
}

// runShort lets another file take room, first beside an idle member, and then beside a busy one.
func (d *drill) runShort() {
	const missing = 160 << 20
	// The space of the last evictions counts as free for up to a minute.
	time.Sleep(time.Minute)
	require.NoError(d.t, exec.Command("sync", "-f", d.volume).Run())
	before := d.archivedBytes()
	free, err := vfs.OS().Free(d.volume)
	require.NoError(d.t, err)
	other := filepath.Join(d.volume, "other")
	require.NoError(d.t, exec.Command("fallocate", "-l", strconv.FormatInt(free-minFreeBytes+missing, 10), other).Run())
	launch.Await(d.t, "the missing room is made", func() error {
		if lost := before - d.archivedBytes(); lost < missing {
			return fmt.Errorf("only %d bytes are evicted", lost)
		}
		return nil
	})
	time.Sleep(15 * time.Second) // for evictions that must not happen
	lost := before - d.archivedBytes()
	require.Less(d.t, lost, int64(missing+segmentBytes))
	require.EqualValues(d.t, lost/segmentBytes, strings.Count(d.m.Log(), "short of room"), "each eviction is logged")

	d.write(3 * segmentBytes)
	require.NoError(d.t, os.Remove(other))
	d.t.Logf("a shortage of %d MiB has cost %d of %d MiB; after more writes, %d are left", missing>>20, lost>>20, before>>20, d.archivedBytes()>>20)
	require.Greater(d.t, d.archivedBytes(), before/2)
	require.NotContains(d.t, d.m.Log(), "deleted an earlier state")
}

func (d *drill) recoverAtTenMoments() {
	// Without writes or a shortage, the reach stays as it is reported.
	d.takeSnapshots()
	d.writeNotes(len(d.moments), len(d.moments)+1)
	d.moments = append(d.moments, time.Now())
	d.writeNotes(len(d.moments), len(d.moments)+1)
	var text []byte
	var status adminjson.Status
	d.await("the member reports", "GET", d.m.url("/raft/status"), &text)
	require.NoError(d.t, json.Unmarshal(text, &status))
	d.kill(d.m)
	require.NotContains(d.t, string(text), "archive-short")
	require.WithinRange(d.t, status.EarliestState, status.EarliestEntry, d.moments[len(d.moments)-1])

	backups := slices.DeleteFunc(d.backups, func(b drillBackup) bool { return b.at.Before(status.EarliestEntry) })
	first := slices.IndexFunc(d.moments, backups[0].at.Before)
	require.GreaterOrEqual(d.t, len(d.moments)-first, 10)
	for k := range 10 {
		i := first + k*(len(d.moments)-1-first)/9
		args := []string{"state", d.m.dir, "--before", d.moments[i].Format(time.RFC3339Nano)}
		if !d.moments[i].After(status.EarliestState) {
			for len(backups) > 1 && backups[1].at.Before(d.moments[i]) {
				backups = backups[1:]
			}
			args = append(args, "--base", backups[0].path)
		}
		require.Equal(d.t, i+1, countPrinted(d.t, d.inspect(nil, args...)), args)
	}
}
