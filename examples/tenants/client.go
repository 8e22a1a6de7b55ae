package main

import (
	"context"
	secure "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"
)

// waitLimit is the timeout of each wait in the demo. Only a cluster that is stuck reaches it.
const waitLimit = 2 * time.Minute

var errRefused = errors.New("the request was refused")

// request sends a request to a random process, and retries on others until it has an answer. An idempotency key makes
// the retries safe. It decodes the answer into result, unless result is nil.
func (m *machines) request(ctx context.Context, method, path string, result any) error {
	key, expires := secure.Text(), time.Now().Add(2*waitLimit)
	return retry(ctx, func(ctx context.Context) error {
		all := m.running()
		return send(ctx, method, all[rand.IntN(len(all))].url+path, key, expires, result)
	})
}

func send(ctx context.Context, method, url, key string, expires time.Time, result any) error {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
		r.Header.Set("Idempotency-Expires", expires.UTC().Format(http.TimeFormat))
	}
	r.SetBasicAuth("", password) // only the routes below /raft/ check it
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	switch {
	case err != nil:
		return err
	case answer.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%w: %s %s: %s", errRefused, method, url, body)
	case answer.StatusCode != http.StatusOK:
		return fmt.Errorf("%s %s: %s: %s", method, url, answer.Status, body)
	case result == nil:
		return nil
	}
	return json.Unmarshal(body, result)
}

// retry calls f until it succeeds or returns the permanent error errRefused, for at most waitLimit.
func retry(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil || errors.Is(err, errRefused) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}
