package autopilot_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

// An image of machine 2 boots at another address, and is given its place. Then the original starts.
func TestMemberAndItsCopyDoNotBothVote(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = time.Hour
		s.start("012")
		s.await("012", "")
		s.stop("2")
		image := s.member('7')
		image.ID = "2"
		require.NoError(s, os.CopyFS(image.Dir, os.DirFS(filepath.Join(s.dir, "2"))))
		var err error
		s.pilots[7], err = autopilot.Start(s.Context(), image, s.Options)
		require.NoError(s, err)
		time.Sleep(30 * time.Second)
		s.start("2")
		time.Sleep(10 * time.Second)

		s.network.Partition([]string{"m0:1", "m7:1"}, []string{"m1:1", "m2:1"})
		time.Sleep(30 * time.Second)
		s.write('0')
		ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
		defer cancel()
		_, err = s.pilots[1].Node().Apply(ctx, []byte("x"))
		require.Error(s, err)
	})
}

// A backup is tried on a machine that has the real group's seeds. Then a real seed starts alone, with a new disk.
func TestEmptySeedDoesNotJoinAHeldCopy(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		app := typed.New[int]()
		launch := func(id rune) *autopilot.Pilot {
			o := s.member(id)
			o.StateMachine = app.NewMachine()
			p, err := autopilot.Launch(s.Context(), o, s.Options)
			require.NoError(s, err)
			s.pilots[id-'0'] = p
			return p
		}
		launch('1')
		launch('2')
		n, err := launch('0').Wait()
		require.NoError(s, err)
		var backup bytes.Buffer
		_, err = n.Backup(s.Context(), &backup)
		require.NoError(s, err)
		s.wipe("012")

		held, err := snapshot.HoldExport(&backup)
		require.NoError(s, err)
		_, err = node.Import(node.Options{ID: "7", Dir: filepath.Join(s.dir, "7"), Peers: []raft.Peer{{ID: "7", Addr: "m7:1"}}}, held)
		require.NoError(s, err)
		empty, scratch := launch('0'), launch('7')
		time.Sleep(time.Minute)

		require.Equal(s, "7", ids(scratch.Node().Status().Configuration.Members()))
		require.Nil(s, empty.Node())
	})
}
