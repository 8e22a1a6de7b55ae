package inspect

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

// largeDisk is a store that can be linked, and that claims to have 300 MiB. In memory, such a state gets a snapshot every 20
// minutes.
type largeDisk struct {
	kv.Files
	fakeDisk
	t   *testing.T
	dir string
}

func (d largeDisk) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	if name, err := os.ReadFile(filepath.Join(o.CopyOf, "link")); err == nil {
		o.CopyOf = string(name)
	}
	d.dir = o.Dir
	o.Opened(d)
	return d.fakeDisk.OpenStore(ctx, o)
}

func (d largeDisk) Verify(context.Context) error { return nil }

func (d largeDisk) Stats() kv.Stats { return kv.Stats{RawBytes: 300 << 20} }

// Link leaves the name of a copy in dir, because dir will be renamed.
func (d largeDisk) Link(dir string) error {
	name := d.t.TempDir()
	if _, err := d.Engine.OpenStore(d.t.Context(), kv.Options{Dir: name, CopyOf: d.dir}); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "link"), []byte(name), 0o600)
}

func TestLargeStateOnDiskReachesAsFarAsInMemory(t *testing.T) {
	archiveTest(t, func(t *testing.T, a *shopApp, dir string) {
		disk, o := largeDisk{fakeDisk: fakeDisk{&kvtest.Disk{}}, t: t}, a.soleVoter(dir)
		o.State = disk
		s := &shopOnDisk{shopApp: a, t: t, n: startWith(t, o)}
		// Take away the beginning of the log, which leads from the empty state to any moment.
		a.age(t, s.n, 2)
		require.NoError(t, s.n.Stop(t.Context()))
		require.NoError(t, os.Remove(archivedIn(t, dir)[0]))

		for teas := 1; teas <= 12; teas++ {
			o.StateMachine = a.NewMachine()
			s.n = startWith(t, o)
			s.stock("tea")
			s.snapshot()
			time.Sleep(5 * time.Minute)
			reach := time.Since(s.n.Metrics().EarliestState)
			require.NoError(t, s.n.Stop(t.Context()))
			if teas < 9 {
				continue
			}
			require.InDelta(t, 33, reach.Minutes(), 13)
			moment := time.Now().Add(-22 * time.Minute).Format(time.RFC3339)
			require.Equal(t, map[string]int{"tea": teas - 4}, s.run(t.Context(), disk, nil, "state", dir, "--before", moment).stock(t))
		}
		kept, err := os.ReadDir(datadir.Dir{Path: dir}.EarlierStates().Path)
		require.NoError(t, err)
		require.Len(t, kept, 2)
	})
}
