package demo

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
)

// Links dials the other members on behalf of one member. The demo uses it to cut that member off from the others.
type Links struct{ cut atomic.Pointer[[]string] }

// Follow reads lines until r ends. Each line replaces the list of addresses that can't be reached.
func (l *Links) Follow(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		cut := strings.Fields(lines.Text())
		l.cut.Store(&cut)
	}
}

// Dial connects to an address unless the link is cut.
func (l *Links) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if l.isCut(addr) {
		return nil, errCut
	}
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &link{c, l, addr}, nil
}

func (l *Links) isCut(addr string) bool {
	cut := l.cut.Load()
	return cut != nil && slices.Contains(*cut, addr)
}

var errCut = errors.New("the demonstration has cut this link")

// link is a connection whose writes fail once the demo has cut it.
type link struct {
	net.Conn
	links *Links
	addr  string
}

// Write implements net.Conn.
func (c *link) Write(p []byte) (int, error) {
	if c.links.isCut(c.addr) {
		_ = c.Close()
		return 0, errCut
	}
	return c.Conn.Write(p)
}
