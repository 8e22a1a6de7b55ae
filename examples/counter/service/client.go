package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Client sends increments, one at a time. When a member fails, the client sends the same increment to another member,
// until it is acknowledged. The increment is applied once, because each attempt has the same session and sequence
// number.
type Client struct {
	// session is empty until Add has opened a session.
	session raft.SessionID
	// number is the sequence number of the last increment.
	number uint64
	// members are the HTTP addresses of the members.
	members []string
	// member is the address that requests currently go to.
	member string
	http   http.Client
}

// NewClient returns a client that knows the HTTP addresses of some members, and begins with the
// first.
func NewClient(members ...string) *Client {
	return &Client{
		members: members, member: members[0],
		http: http.Client{Timeout: 2 * RequestTimeout, Transport: &http.Transport{}},
	}
}

// Add increments the counter, and returns the total. It returns once the increment is acknowledged,
// or when ctx ends: then the increment may have been applied or not.
func (c *Client) Add(ctx context.Context, delta int64) (total int64, err error) {
	if c.session == "" {
		if err := c.post(ctx, "/session", &c.session); err != nil {
			return 0, err
		}
		c.number = 0
	}
	c.number++
	err = c.post(ctx, fmt.Sprintf("/add?session=%s&number=%d&delta=%d", c.session, c.number, delta),
		&total)
	if err != nil {
		c.session = "" // the outcome is unknown, so continue in a new session
	}
	return total, err
}

// post sends a request to one member after the other, until one answers or ctx ends.
func (c *Client) post(ctx context.Context, path string, answer any) error {
	for {
		header, err := Do(ctx, &c.http, http.MethodPost, c.member, path, answer)
		if err == nil {
			if members := strings.Fields(header.Get(membersHeader)); len(members) > 0 {
				c.members = members
			}
			return nil
		}
		if errors.Is(err, ErrFinal) {
			return err
		}
		c.member = c.members[(slices.Index(c.members, c.member)+1)%len(c.members)]
		select {
		case <-time.After(rand.N(10 * time.Millisecond)):
		case <-ctx.Done():
			return fmt.Errorf("POST %s was not acknowledged: %w", path, err)
		}
	}
}

// ErrFinal marks an answer that would be the same if the request was sent again.
var ErrFinal = errors.New("request refused")

// Do sends a request to a member, and decodes the JSON that it answers.
func Do(ctx context.Context, c *http.Client, method, addr, path string, answer any) (http.Header,
	error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := c.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode == http.StatusOK:
		return response.Header, json.Unmarshal(body, answer)
	case response.StatusCode < http.StatusInternalServerError:
		return nil, fmt.Errorf("%w: %s", ErrFinal, strings.TrimSpace(string(body)))
	}
	return nil, errors.New(strings.TrimSpace(string(body)))
}
