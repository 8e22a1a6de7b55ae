package owner

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 150 1
   1: 0100007F:1F90 0100007F:0001 01 00000000:00000000 00:00000000 00000000  1000        0 151 1
   2: 0100007F:0001 0100007F:1F90 01 00000000:00000000 00:00000000 00000000    33        0 152 1
   3: 0100007F:0002 0100007F:1F90 05 00000000:00000000 03:000016B5 00000000     0        0 0 3
   4: 0200007F:0003 0100007F:1F90 01 00000000:00000000 00:00000000 00000000    34        0 153 1
   5: 0000000000000000FFFF00000100007F:0004 0000000000000000FFFF00000100007F:1F90 01 0:0 0:0 0 35 0 154
`

func TestFind(t *testing.T) {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		t.Skip("the table is that of a little-endian machine")
	}
	server := netip.MustParseAddrPort("127.0.0.1:8080")
	for client, want := range map[string]int{
		"127.0.0.1:1": 33, "127.0.0.2:3": 34, "127.0.0.1:4": 35,
		"127.0.0.1:2": -1, // closed
		"127.0.0.1:3": -1,
	} {
		uid, err := find(strings.NewReader(table), netip.MustParseAddrPort(client), server)
		if err != nil {
			uid = -1
		}
		require.Equal(t, want, uid, client)
	}
}

func TestAClientIsKnownUntilItCloses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the tables")
	}
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				t.Skip(err)
			}
			defer l.Close()
			server := l.Addr().(*net.TCPAddr).AddrPort()
			require.NoError(t, Available(server))
			c, err := net.Dial("tcp", server.String())
			require.NoError(t, err)
			client := c.LocalAddr().(*net.TCPAddr).AddrPort()
			require.NoError(t, c.(*net.TCPConn).CloseWrite())
			uid, err := Of(client, server)
			require.NoError(t, err)
			require.Equal(t, os.Geteuid(), uid)

			require.NoError(t, c.Close())
			_, err = Of(client, server)
			require.ErrorIs(t, err, ErrUnlisted)
		})
	}
}

func FuzzFind(f *testing.F) {
	f.Add(table)
	f.Fuzz(func(_ *testing.T, table string) {
		_, _ = find(strings.NewReader(table), netip.MustParseAddrPort("127.0.0.1:1"), netip.AddrPort{})
	})
}
