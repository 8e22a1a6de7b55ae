package dialing

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// answerLate is a name server on a stream, for which every name has the address 127.0.0.1.
func answerLate(c net.Conn, delay time.Duration) {
	defer c.Close()
	query := make([]byte, 512)
	if _, err := c.Read(query); err != nil {
		return
	}
	time.Sleep(delay)
	end := 14
	for query[end] != 0 {
		end += int(query[end]) + 1
	}
	reply := append([]byte{0, 0, query[2], query[3], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[14:end+5]...)
	if asksForIPv4 := query[end+2] == 1; asksForIPv4 {
		reply[9] = 1
		reply = append(reply, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1)
	}
	binary.BigEndian.PutUint16(reply, uint16(len(reply)-2))
	_, _ = c.Write(reply)
}

func TestALookupMayOutlastTheTimeout(t *testing.T) {
	slow.Test(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	d := Dialer{Timeout: 700 * time.Millisecond}
	d.resolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go answerLate(far, d.Timeout)
		return near, nil
	}}
	conn, err := d.DialContext(t.Context(), "tcp", strings.Replace(listener.Addr().String(), "127.0.0.1", "n1.test.", 1))
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}

func TestADeadAddressDelaysTheNextOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		up, _ := net.Pipe()
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			switch addr {
			case "up":
				return up, nil
			case "refusing":
				return nil, io.EOF
			}
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			<-ctx.Done()
			return nil, os.ErrDeadlineExceeded
		}
		begun := time.Now()
		conn, err := firstToConnect(t.Context(), []string{"dead", "refusing", "up"}, dial)
		require.NoError(t, err)
		require.Same(t, up, conn)
		require.Equal(t, headStart, time.Since(begun))

		_, err = firstToConnect(t.Context(), []string{"refusing", "dead"}, dial)
		require.ErrorIs(t, err, io.EOF)
	})
}

func TestTheProgramsResolverIsAsked(t *testing.T) {
	usual := net.DefaultResolver
	defer func() { net.DefaultResolver = usual }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go answerLate(far, 0)
		return near, nil
	}}
	addrs, err := Dialer{}.resolve(t.Context(), "n1.test.:7000")
	require.NoError(t, err)
	require.Equal(t, []string{"127.0.0.1:7000"}, addrs)
}
