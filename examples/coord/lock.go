package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/jraft-go/jraft/client"
)

// This file implements a distributed lock on top of the service's HTTP API. Its http.Client comes from package client,
// which adds idempotency keys, retries, and failover to other members.

// lockTTL is how long a lock stays held after its holder has died. It is much longer than a failover takes.
const lockTTL = 30 * time.Second

// withLock waits for a lock, and then calls work with the fencing token. The context of work ends when the lock can't be
// kept. The lock is released when work returns.
func withLock(ctx context.Context, c *http.Client, key string, work func(ctx context.Context, token uint64)) error {
	var lease Lease
	if err := call(ctx, c, "POST", "/leases?ttl="+lockTTL.String(), "", &lease); err != nil {
		return err
	}
	leased, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() { end(keepAlive(leased, c, lease.ID)) }()

	path := (&url.URL{Path: "/keys/" + key}).EscapedPath()
	var lock Item
	for {
		// Get a cursor before trying to take the lock, so that a watch from that cursor can't miss the lock's release.
		var before Listing
		err := call(leased, c, "GET", "/keys?prefix="+url.QueryEscape(key), "", &before)
		if err == nil {
			err = call(leased, c, "POST", path, fmt.Sprintf(`{"if":0,"lease":%d}`, lease.ID), &lock)
		}
		if err == nil {
			break
		}
		if errors.Is(err, errRevision) {
			err = awaitDeletion(leased, c, key, string(before.Cursor))
		}
		if err != nil {
			return err
		}
	}
	work(leased, lock.Rev)
	if ctx.Err() == nil && leased.Err() != nil {
		return fmt.Errorf("the lock may be lost: %w", context.Cause(leased))
	}
	// Release the lock even if ctx is canceled. Give up after lockTTL, when the lock's lease expires anyway.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTTL)
	defer cancel()
	return call(ctx, c, "POST", path, fmt.Sprintf(`{"if":%d,"delete":true}`, lock.Rev), new(Item))
}

// keepAlive renews a lease until that fails, or takes so long that the lease might end.
func keepAlive(ctx context.Context, c *http.Client, id uint64) error {
	for tick := time.Tick(lockTTL / 6); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
		renewal, cancel := context.WithTimeout(ctx, lockTTL/2-time.Second)
		err := call(renewal, c, "POST", fmt.Sprint("/leases/", id), "", new(Lease))
		cancel()
		if err != nil {
			return err
		}
	}
}

// awaitDeletion watches the change feed, starting at cursor, until key is deleted. It also returns nil if the cursor is
// no longer valid, because the deletion may have been missed.
func awaitDeletion(ctx context.Context, c *http.Client, key, cursor string) error {
	for event, err := range client.Follow[Item](ctx, c, "/watch?prefix="+url.QueryEscape(key), cursor) {
		if errors.Is(err, client.ErrCursor) || (event.Key == key && event.Value.Deleted) {
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// call sends an HTTP request, and decodes the JSON response into result. If an error response has the text of one of
// the store's sentinel errors, such as errNoKey, call returns that sentinel.
func call[T any](ctx context.Context, c *http.Client, method, path, body string, result *T) error {
	request, err := http.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := c.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(result)
	}
	text, _ := io.ReadAll(response.Body) // ignore a read error: the status already shows the failure
	for _, known := range []error{errRevision, errNoKey, errNoLease} {
		if strings.Contains(string(text), known.Error()) {
			return known
		}
	}
	return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
}
