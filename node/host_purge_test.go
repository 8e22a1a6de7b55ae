package node

import (
	"bytes"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// holds reports whether a file, or any file below a directory, contains a text.
func (b *box) holds(name, text string) bool {
	if inside, err := b.disk.List(name); err == nil {
		for _, child := range inside {
			if b.holds(path.Join(name, child), text) {
				return true
			}
		}
		return false
	}
	f, err := b.disk.OpenRead(name)
	require.NoError(b.rack.t, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(b.rack.t, err)
	content := make([]byte, size)
	n, _ := f.ReadAt(content, 0)
	return bytes.Contains(content[:n], []byte(text))
}

func TestRemovedGroupLeavesTheDiskOfAnIdleHost(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		r.found("kept", "first", "second")
		b.add("kept")
		remove := func(g raft.GroupID) (secret string) {
			secret = "a secret of " + string(g)
			require.NoError(t, b.try(g, []byte(secret)))
			require.NoError(t, b.Remove(r.within(time.Minute), g))
			require.True(t, b.holds("data", secret))
			return secret
		}

		secret := remove("first")
		b.losePower()
		b.reopen()
		time.Sleep(70 * time.Second)
		require.False(t, b.holds("data", secret))

		secret = remove("second")
		time.Sleep(15 * time.Minute)
		require.False(t, b.holds("data", secret))

		b.losePower()
		b.reopen()
		b.expect(1, "kept")
	})
}
