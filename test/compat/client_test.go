package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// client increments a counter of its own, and so knows what each answer must be. Its methods return
// an error if a member is unavailable, and fail the test if an answer is wrong.
type client struct {
	t       *testing.T
	counter string
	session string    // empty: its writes are not repeated
	digests *sync.Map // of the state at each index, as any client has seen it on any member

	least, most uint64 // the counter is between these
}

func (c *client) beginSession(m *member) {
	eventually(c.t, "a session begins", func() (err error) {
		c.session, err = m.call("POST", "/session")
		return err
	})
}

func (c *client) write(m *member) error {
	if c.session != "" {
		c.most = c.least + 1
		return c.repeat(m)
	}
	c.most++
	err := c.request(m, "POST", "", c.least+1)
	if err != nil && (strings.Contains(err.Error(), "NOT APPENDED") || neverSent(err)) {
		c.most--
	}
	return err
}

func neverSent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// repeat sends the newest command of the session, whether or not it was applied already.
func (c *client) repeat(m *member) error {
	query := fmt.Sprintf("?session=%s&number=%d", url.QueryEscape(c.session), c.most)
	return c.request(m, "POST", query, c.most)
}

func (c *client) read(m *member) error { return c.request(m, "GET", "", c.least) }

func (c *client) request(m *member, method, query string, least uint64) error {
	text, err := m.call(method, "/counters/"+c.counter+query)
	if err != nil {
		return err
	}
	var count, index uint64
	var digest string
	if _, err := fmt.Sscan(text, &count, &index, &digest); err != nil {
		c.t.Errorf("%s answers %q: %v", m.id, text, err)
	} else if count < least || count > c.most {
		c.t.Errorf("%s %s on %s: the counter is %d, want %d to %d", method, c.counter+query, m.id,
			count, least, c.most)
	}
	c.least = count
	first, _ := c.digests.LoadOrStore(index, digest)
	assert.Equal(c.t, first, digest, "the state of %s differs at index %d", m.id, index)
	return nil
}

// run writes on one member and reads on the next, in turn, until ctx ends.
func (c *client) run(ctx context.Context, members []*member) {
	for i := 0; ctx.Err() == nil && !c.t.Failed(); i++ {
		_ = c.write(members[i%len(members)])
		_ = c.read(members[(i+1)%len(members)])
		time.Sleep(5 * time.Millisecond)
	}
}
