package service

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

func apply(c fsm.StateMachine, command string) any { return c.Apply(raft.Entry{Data: []byte(command)}) }

// snapshotReader reads a snapshot without files.
type snapshotReader struct{ io.Reader }

func (snapshotReader) Meta() raft.SnapshotMeta                { return raft.SnapshotMeta{} }
func (snapshotReader) Files() []string                        { return nil }
func (snapshotReader) OpenFile(string) (io.ReadCloser, error) { return nil, io.EOF }

type snapshotWriter struct{ bytes.Buffer }

func (*snapshotWriter) AddFile(string, string) error { return io.ErrShortWrite }

func TestCounter(t *testing.T) {
	c := &Counter{}
	require.Equal(t, int64(5), apply(c, "5"))
	require.Equal(t, int64(3), apply(c, "-2"))
	require.Error(t, apply(c, "many").(error))
	saver, err := c.Snapshot()
	require.NoError(t, err)
	apply(c, "1") // after the snapshot

	var saved snapshotWriter
	require.NoError(t, saver.Save(t.Context(), &saved))
	restored := &Counter{}
	apply(restored, "99") // is replaced
	require.NoError(t, restored.Restore(snapshotReader{&saved}))
	require.Error(t, restored.Restore(snapshotReader{bytes.NewReader([]byte("broken"))}))
	total, err := restored.Read()
	require.NoError(t, err)
	require.Equal(t, int64(3), total, "a failed Restore changes nothing")
}

// Without old data, the wrapper stores what the state machine of the lesson stores.
func TestWrapperAndMachineShareSnapshots(t *testing.T) {
	for _, pair := range [][2]fsm.StateMachine{{&counter{}, &Counter{}}, {&Counter{}, &counter{}}} {
		apply(pair[0], "-7")
		saver, err := pair[0].Snapshot()
		require.NoError(t, err)
		var saved snapshotWriter
		require.NoError(t, saver.Save(t.Context(), &saved))
		require.Equal(t, "-7", saved.String())
		require.NoError(t, pair[1].Restore(snapshotReader{&saved}))
		require.Equal(t, int64(-6), apply(pair[1], "1"))
	}
}

func TestDataOfTheFirstVersion(t *testing.T) {
	const snapshot = `{"total":5,"sessions":{"a":{"seq":1,"total":5}},"duplicates":0,"gaps":0}`
	const second = `{"client":"a","seq":2,"delta":3}`
	c := &Counter{}
	require.NoError(t, c.Restore(snapshotReader{bytes.NewBufferString(snapshot)}))
	require.Equal(t, int64(8), apply(c, second))

	saver, err := c.Snapshot()
	require.NoError(t, err)
	var saved snapshotWriter
	require.NoError(t, saver.Save(t.Context(), &saved))
	c = &Counter{}
	require.NoError(t, c.Restore(snapshotReader{&saved}))
	require.Error(t, apply(c, second).(error), "a repetition")
	require.Equal(t, int64(9), apply(c, "1"))
}
