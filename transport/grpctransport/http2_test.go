package grpctransport

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

// rawHTTP2 is a connection over which a test sends frames that no client of gRPC would.
type rawHTTP2 struct {
	net.Conn
	next uint32        // id of the next stream
	sent *atomic.Int64 // bytes
}

// Types and flags of frames, RFC 9113 §6.
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	frameWindow       = 8
	frameContinuation = 9
	flagEndStream     = 1
	flagEndHeaders    = 4
)

// dialHTTP2 connects and greets, without TLS where config is nil. Streams that the other side sends
// over have a window of that many bytes. The connection has meshtest.Patience for everything.
func dialHTTP2(addr string, config *tls.Config, window uint32) (*rawHTTP2, error) {
	conn, err := net.DialTimeout("tcp", addr, meshtest.Patience)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(meshtest.Patience)) // fails only on a closed connection
	if config != nil {
		config = config.Clone()
		config.ServerName, config.NextProtos = "127.0.0.1", []string{"h2"}
		conn = tls.Client(conn, config)
	}
	c := &rawHTTP2{Conn: conn, next: 1, sent: new(atomic.Int64)}
	settings := binary.BigEndian.AppendUint32([]byte{0, 4}, window) // SETTINGS_INITIAL_WINDOW_SIZE
	_, err = io.WriteString(c, mesh.HTTP2Preface)
	if err == nil {
		err = c.frame(frameSettings, 0, 0, settings)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (c *rawHTTP2) frame(kind, flags byte, stream uint32, payload []byte) error {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(payload))<<8|uint32(kind))
	b = binary.BigEndian.AppendUint32(append(b, flags), stream)
	n, err := c.Write(append(b, payload...))
	c.sent.Add(int64(n))
	return err
}

// headerBlock encodes headers, names and values in turn, without a table (RFC 7541 §6.2.2).
func headerBlock(path string, more ...string) []byte {
	list := append([]string{":method", "POST", ":scheme", "http", ":path", path, ":authority", "x",
		"content-type", "application/grpc+jraft.v1", "te", "trailers"}, more...)
	var b []byte
	for i, s := range list {
		if i%2 == 0 {
			b = append(b, 0) // a literal that is not put into the table
		}
		b = append(append(b, byte(len(s))), s...)
	}
	return b
}

// open starts a stream.
func (c *rawHTTP2) open(path string, more ...string) (uint32, error) {
	id := c.next
	c.next += 2
	return id, c.frame(frameHeaders, flagEndHeaders, id, headerBlock(path, more...))
}

// data sends a part of a stream's data, in frames of 16 KiB.
func (c *rawHTTP2) data(stream uint32, b []byte, end byte) error {
	for {
		n := min(len(b), 16<<10)
		flags := byte(0)
		if n == len(b) {
			flags = end
		}
		if err := c.frame(frameData, flags, stream, b[:n]); err != nil || n == len(b) {
			return err
		}
		b = b[n:]
	}
}

// answered waits for the headers of an answer.
func (c *rawHTTP2) answered() error {
	for {
		var head [9]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return err
		}
		length := int64(head[0])<<16 | int64(head[1])<<8 | int64(head[2])
		if _, err := io.CopyN(io.Discard, c, length); err != nil || head[3] == frameHeaders {
			return err
		}
	}
}

// closed waits until the other side has closed the connection.
func (c *rawHTTP2) closed(t testing.TB) {
	t.Helper()
	_, err := io.Copy(io.Discard, c)
	var late net.Error
	if err != nil {
		require.False(t, errors.As(err, &late) && late.Timeout(), "the connection is still open")
	}
}

// messageOf puts gRPC's head before a message; more bytes may be announced than there are.
func messageOf(b []byte, announced int) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(announced)), b...)
}

// fetchRequest has member E ask member B of group s for its chunk.
func fetchRequest(t testing.TB) []byte {
	r := meshtest.RequestTo("s")
	r.From = "E"
	wire, err := transport.EncodeRequest(r)
	require.NoError(t, err)
	return messageOf(wire, len(wire))
}

var knowsCluster = []string{"jraft-wire", "1", "jraft-release", "999", "jraft-cluster", "c", "jraft-process", "p"}
