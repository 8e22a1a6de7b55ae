package autopilot_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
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
