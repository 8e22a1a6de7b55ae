package tcptransport

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

func golden(t testing.TB, name string) []byte {
	text, err := os.ReadFile("testdata/v1/" + name + ".hex")
	require.NoError(t, err)
	b, err := hex.DecodeString(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	return b
}

func readerOf(b []byte) reader {
	return newReader(iotest.OneByteReader(bytes.NewReader(b)), dataBufferBytes)
}

func streamOf(r reader) *inStream { return &inStream{r: r, hold: func(int) error { return nil }} }

func TestGoldenHello(t *testing.T) {
	want := mesh.Header{"jraft-wire": {"1"}, "jraft-cluster": {"c"}, "jraft-addr": {"a:1"},
		"jraft-lane": {"control"}}
	got, err := readerOf(golden(t, "hello")).hello()
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Equal(t, golden(t, "hello"), appendHello(preface(), want))
}

// recorder is a connection that keeps what is written.
type recorder struct {
	net.Conn
	written []byte
}

func (r *recorder) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return len(b), nil
}

func TestGoldenStream(t *testing.T) {
	want := golden(t, "stream")
	in, f := streamOf(readerOf(want)), mesh.Incoming{MaxMessageBytes: 1 << 10}
	err := in.Receive(&f)
	require.NoError(t, err)
	require.Len(t, f.Msgs, 1)
	err = in.Receive(&f)
	require.ErrorIs(t, err, io.EOF)

	for room := range len(want) - headBytes + 1 { // wherever the first write is cut short
		socket := new(recorder)
		out := eagerStream{&outStream{dialed: &dialed{socket: socket}}, func(b []byte) int {
			n, _ := socket.Write(b[:room])
			return n
		}}
		done := out.TrySend(&mesh.Outgoing{Flags: f.Flags, Msgs: f.Msgs})
		require.Equal(t, room == len(want)-headBytes, done)
		require.NoError(t, out.CloseSend())
		require.Equal(t, want, socket.written)
	}
}

func TestGoldenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, socket := newCaller(10), new(recorder)
		c.wg.Go(func() { _ = c.send(socket) })
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := c.Call(ctx, []byte("ask"), nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Wait()
		require.Equal(t, golden(t, "requests"), socket.written)
	})
}

func TestGoldenReplies(t *testing.T) {
	c := newCaller(10)
	_, first := c.begin(nil)
	_, second := c.begin(nil)
	require.ErrorIs(t, c.receive(readerOf(golden(t, "replies"))), errClosed)
	require.NoError(t, <-first.done)
	require.Equal(t, "answer", string(first.reply))
	require.ErrorIs(t, <-second.done, raft.ErrBusy)
	require.Contains(t, string(golden(t, "replies")), string(appendRefusal(nil, 2, raft.ErrBusy)))
}

func TestALateReplyLeavesTheBufferAlone(t *testing.T) {
	c, buffer := newCaller(10), make([]byte, 10)
	id, _ := c.begin(buffer)
	c.end(id)
	require.ErrorIs(t, c.receive(readerOf(golden(t, "replies"))), errClosed)
	require.Equal(t, make([]byte, 10), buffer)
}

func TestAStreamThatIsCutOffHasNoOrderlyEnd(t *testing.T) {
	whole := golden(t, "stream")
	for n := range whole {
		var err error
		for in := streamOf(readerOf(whole[:n])); err == nil; {
			err = in.Receive(&mesh.Incoming{MaxMessageBytes: 1 << 10})
		}
		require.NotErrorIs(t, err, io.EOF)
	}
}

// allocatedByStream returns how many bytes are allocated while a stream is received up to its first error.
func allocatedByStream(in *inStream) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for in.Receive(&mesh.Incoming{MaxMessageBytes: 8 << 20}) == nil {
	}
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// announcement returns the start of a record whose frame has one message of the given size.
func announcement(size uint32) []byte {
	b := append(head{kindFrame, 0, mesh.FrameHeadBytes + 4 + size}.append(nil), mesh.FrameVersion, 0)
	return binary.LittleEndian.AppendUint32(b, size)
}

func TestMemoryFollowsTheBytesThatHaveArrived(t *testing.T) {
	const pooled = 2 * trustedBytes
	require.Less(t, allocatedByStream(streamOf(readerOf(announcement(8<<20)))), pooled)
	part := append(announcement(8<<20), make([]byte, 300<<10)...)
	require.Less(t, allocatedByStream(streamOf(readerOf(part))), 2<<20)

	// Earlier frames earn a stream no trust.
	frame := appendFrame(nil, &mesh.Outgoing{Msgs: meshtest.Bulk(1 << 20)})
	in := streamOf(newReader(bytes.NewReader(slices.Concat(frame, announcement(1<<20))), streamBufferBytes))
	require.NoError(t, in.Receive(&mesh.Incoming{MaxMessageBytes: 8 << 20}))
	require.Less(t, allocatedByStream(in), pooled)
}

func TestALargeFrameThatIsCutOffIsNotCorrupt(t *testing.T) {
	whole := appendFrame(nil, &mesh.Outgoing{Msgs: meshtest.Bulk(300 << 10)})
	for _, n := range []int{headBytes, headBytes + 3, 100 << 10, len(whole) - 1} {
		in := streamOf(newReader(bytes.NewReader(whole[:n]), streamBufferBytes))
		require.Equal(t, errClosed, in.Receive(&mesh.Incoming{MaxMessageBytes: 1 << 20}))
	}
}

// FuzzRecords: whatever arrives, each reader returns, and holds no more than it may.
func FuzzRecords(f *testing.F) {
	for _, name := range []string{"hello", "stream", "requests", "replies"} {
		f.Add(golden(f, name))
	}
	f.Add(append(head{kindFrame, 0, 8 << 20}.append(nil), 1, 0))
	f.Add(announcement(8 << 20))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := newReader(bytes.NewReader(b), maxStringBytes).hello(); err == nil {
			again, err := readerOf(appendHello(preface(), h)).hello()
			require.NoError(t, err)
			require.Equal(t, h, again)
		}

		require.LessOrEqual(t, allocatedByStream(streamOf(readerOf(b))), 2<<20+1000*len(b), "what is trusted, or what has arrived")

		c := newCaller(10)
		_, call := c.begin(nil)
		require.Error(t, c.receive(readerOf(b)))
		require.LessOrEqual(t, len(call.reply), 10)
	})
}
