// Package owner tells which user owns a TCP socket on this machine. That authenticates the client
// of a connection on loopback, as PostgreSQL's peer authentication does for a Unix socket. It reads
// the tables that Linux keeps in /proc, and so fails on other systems.
package owner

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// ErrUnlisted is the error of [Of] for a socket that is closed.
var ErrUnlisted = errors.New("the system lists no such open socket")

// Available checks that [Of] works on this system, by calling it on one of this process's listeners.
func Available(listener netip.AddrPort) error {
	uid, err := Of(listener, netip.AddrPort{})
	if err == nil && uid != os.Geteuid() {
		err = fmt.Errorf("the system says that user %d owns the listener of user %d", uid, os.Geteuid())
	}
	return err
}

// Of returns the user whose open socket has these addresses. For a listener, remote is zero.
func Of(local, remote netip.AddrPort) (uid int, err error) {
	// Retry, because the table is not read atomically, and a row can be missed while sockets open and close.
	for range 3 {
		for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
			f, err := os.Open(table)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				return 0, err
			}
			uid, err = find(f, local, remote)
			_ = f.Close()
			if !errors.Is(err, ErrUnlisted) {
				return uid, err
			}
		}
	}
	return 0, ErrUnlisted
}

// These are column indexes in /proc/net/tcp and /proc/net/tcp6.
const (
	localColumn  = 1
	remoteColumn = 2
	uidColumn    = 7
	inodeColumn  = 9
)

func find(table io.Reader, local, remote netip.AddrPort) (uid int, err error) {
	local, remote = plain(local), plain(remote)
	rows := bufio.NewScanner(table)
	for rows.Scan() {
		// Skip closed sockets (inode 0), which Linux lists as owned by root. Otherwise a client could pose as root by
		// closing its socket right after sending a request.
		row := strings.Fields(rows.Text())
		if len(row) > inodeColumn && row[inodeColumn] != "0" &&
			isAddress(row[localColumn], local) && isAddress(row[remoteColumn], remote) {
			return strconv.Atoi(row[uidColumn])
		}
	}
	if rows.Err() != nil {
		return 0, rows.Err()
	}
	return 0, ErrUnlisted
}

// isAddress reports whether a field of /proc/net/tcp holds the given address. Linux prints the IP as 32-bit words in
// native byte order.
func isAddress(column string, want netip.AddrPort) bool {
	host, port, _ := strings.Cut(column, ":")
	number, err := strconv.ParseUint(port, 16, 16)
	if err != nil || uint16(number) != want.Port() {
		return false
	}
	b, err := hex.DecodeString(host)
	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, ok := netip.AddrFromSlice(b)
	return err == nil && ok && plain(netip.AddrPortFrom(ip, want.Port())) == want
}

// plain normalizes an address for comparison. In particular, it converts an IPv4-mapped IPv6 address to IPv4.
func plain(a netip.AddrPort) netip.AddrPort {
	if a.Port() == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}
