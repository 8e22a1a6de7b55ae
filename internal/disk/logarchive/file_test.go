package logarchive

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestStoredName(t *testing.T) {
	got, ok := Parse("archive-00000010-4096-1000000005-2000000000")
	require.True(t, ok)
	require.Equal(t, File{10, 4096, time.Unix(1, 5).UTC(), time.Unix(2, 0).UTC()}, got)
}

const storedIndex = `{"first_live":3,"unbroken":2,"events":{"g":[{"segment":2,"id":{"Term":4,"Index":9},"time":"2027-01-04T15:30:00Z"}]},` +
	`"removals":[{"number":7,"next":0,"segment":2}]}`

// loadWith returns the archive of a Host whose index has the given body and a valid checksum.
func loadWith(body []byte) *Archive {
	a := New(func() Limits { return Limits{} }, nil)
	stored := append(binary.LittleEndian.AppendUint32([]byte("JRAFTAX1"), raft.Checksum(body)), body...)
	a.Load([]string{"archive-00000002-4096-5-6"}, stored, 3, true)
	return a
}

func TestStoredIndex(t *testing.T) {
	a := loadWith([]byte(storedIndex))
	require.Equal(t, Reach{time.Date(2027, 1, 4, 15, 30, 0, 0, time.UTC), raft.LogID{Term: 4, Index: 9}, true}, a.Reach("g"))
	_, numbers := a.NextErasure()
	require.Equal(t, map[uint32]bool{7: true}, numbers)
}

func FuzzIndex(f *testing.F) {
	f.Add([]byte(storedIndex))
	f.Add([]byte(`{"first_live":3}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		decodeIndex(body)
		a := loadWith(body)
		a.NextErasure()
		a.NoteSegment(3)
		a.NoteReset("g", raft.LogID{})
		a.NoteEntry("g", &raft.Entry{Index: 1, Time: time.Unix(9, 0)})
		require.NotZero(t, a.Reach("g"))
	})
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"archive-00000001-5", "archive-00000001-5-0-0", "archive-00000001--5", "log-00000001.seg"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if file, ok := Parse(name); ok {
			require.Equal(t, name, file.Name())
			require.GreaterOrEqual(t, file.Bytes, int64(0))
		}
	})
}
