package autopilot_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// refuseRecords keeps machines from saving the autopilot's file, while their logs still work. A full disk does that as long
// as the log has allocated space left. The function that it returns makes room again.
func (s *site) refuseRecords(ids string) (makeRoom func()) {
	temporary := func(id rune) string { return filepath.Join(s.dir, string(id), "founding.tmp") }
	time.Sleep(2 * time.Second) // The machines save the last change of the members first.
	for _, id := range ids {
		require.NoError(s, os.MkdirAll(filepath.Join(temporary(id), "in the way"), 0o700))
	}
	return func() {
		for _, id := range ids {
			require.NoError(s, os.Rename(temporary(id), temporary(id)+".away"))
		}
	}
}

func TestFullDisksStopNoRemoval(t *testing.T) {
	slow.Test(t)
	for name, full := range map[string]string{"the leader": "0", "all members": "013"} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.start("0123")
				s.await("012", "3")
				s.lead('0')
				makeRoom := s.refuseRecords(full)
				s.stop("2")
				s.await("013", "")

				makeRoom()
				time.Sleep(2 * time.Second)
				s.stop("013")
				s.start("0123")
				s.await("012", "3")
			})
		})
	}
}

func TestMemberLeavesAndReturnsWhileDisksAreFull(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("0123")
		s.await("012", "3")
		s.lead('0')
		s.refuseRecords("013")
		require.NoError(s, s.leave("2"))
		s.await("013", "")
		s.start("2")
		s.await("012", "3")
	})
}
