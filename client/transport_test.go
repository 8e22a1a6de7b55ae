package client_test

import (
	"context"
	"errors"
	"io"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

func TestRequestsAreSpreadAndWritesGetKeys(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		hosts, keys := map[string]int{}, map[string]bool{}
		for _, url := range []string{"/a%2Fb?c=d", "a%2Fb?c=d", "http://n1/a%2Fb?c=d", "http://N3/a%2Fb?c=d"} {
			for _, method := range []string{"POST", "PUT", "DELETE"} {
				n.succeed(method, url)
			}
		}
		for _, r := range n.take() {
			require.Equal(t, "/a%2Fb?c=d", r.target)
			hosts[r.host]++
			keys[r.key()] = true
		}
		require.Equal(t, map[string]int{"n1": 4, "n2": 4, "n3": 4}, hosts)
		require.Len(t, keys, 12)

		n.succeed("GET", "/")
		require.Empty(t, n.take()[0].key())
	})
}

func TestARequestForAnotherHostIsLeftAlone(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, url := range []string{"http://elsewhere/", "http://n1:81/"} {
			n.play(unchanged)
			status, _ := n.do(t.Context(), "POST", url, nil)
			require.Equal(t, 503, status)
			require.Empty(t, n.take()[0].key())
		}
	})
}

func TestWhichFailuresAreRetried(t *testing.T) {
	// The classes of failures.
	const final, unapplied, uncertain = "final", "unapplied", "uncertain"
	small := strings.Repeat("0123456789abcdef", 4<<10)
	for name, failure := range map[string]struct {
		handler http.HandlerFunc
		class   string
	}{
		"a member's 503":          {unchanged, unapplied},
		"a member's 504":          {unknown, uncertain},
		"an admin route's 503":    {answer(503, `{"error":"leadership lost","changed":"maybe"}`), uncertain},
		"a proxy's 502":           {answer(502, "<html>"), uncertain},
		"a proxy's 503":           {answer(503, "upstream reset"), uncertain},
		"a proxy's limit":         {answer(429, "", "Retry-After", "1"), uncertain},
		"a death":                 {die, uncertain},
		"a death in the response": {dieInTheBody, uncertain},
		"the program's 503":       {answer(503, `{"error":"sold out"}`, "Retry-After", "1", "Raft-Final", "true"), final},
		"a gateway's JSON":        {answer(502, `{"error":"Bad Gateway"}`), uncertain},
		"a limiter's JSON":        {answer(429, `{"error":"slow down"}`, "Retry-After", "1"), uncertain},
		"the program's 409":       {answer(409, `{"error":"taken"}`), final},
		"a panic":                 {answer(500, `{"error":"panic","changed":"no"}`), final},
		"a lost result":           {answer(500, `{"error":"lost","changed":"yes"}`), final},
		"a reused key":            {answer(422, `{"error":"reused","changed":"maybe"}`), final},
		"an early command":        {answer(501, `{"error":"version","changed":"no"}`), final},
		"a full disk":             {answer(507, `{"error":"full","changed":"no"}`), final},
	} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				send := func(method string, body io.Reader, header ...string) []received {
					n.play(failure.handler)
					status, err := n.do(t.Context(), method, "/", body, header...)
					seen := n.take()
					if len(seen) > 1 {
						require.Equal(t, 200, status, err)
						require.NotEqual(t, seen[0].host, seen[1].host)
						require.Equal(t, seen[0].key(), seen[1].key())
						require.Equal(t, seen[0].body, seen[1].body)
					}
					require.NotErrorIs(t, err, client.ErrNotApplied)
					n.readmit()
					return seen
				}
				attempts := func(retried bool) int { return map[bool]int{false: 1, true: 2}[retried] }

				// The first three leave idle connections, on which net/http would retry by itself.
				for range 3 {
					seen := send("POST", strings.NewReader("job"))
					require.Len(t, seen, attempts(failure.class != final))
					require.Equal(t, failure.class == uncertain, seen[len(seen)-1].isRetry())
				}
				for _, method := range []string{"POST", "DELETE"} {
					seen := send(method, nil, "Idempotency-Key", "mine")
					require.Len(t, seen, attempts(failure.class != final))
					require.Equal(t, failure.class == uncertain, seen[len(seen)-1].isRetry())
					require.Equal(t, "mine", seen[0].key())
					require.Zero(t, seen[0].length, "a write without a body must arrive without one")
				}
				for _, none := range []string{"", `""`} {
					seen := send("PUT", strings.NewReader("job"), "Idempotency-Key", none)
					require.Len(t, seen, attempts(failure.class == unapplied))
					require.NotContains(t, seen[0].header, "Idempotency-Key")
				}
				// These bodies have no GetBody.
				require.Len(t, send("POST", iotest.HalfReader(strings.NewReader(small))), attempts(failure.class != final))
				require.Len(t, send("POST", iotest.HalfReader(strings.NewReader(small+"x"))), 1)

				n.client.CloseIdleConnections()
				require.Len(t, send("GET", nil), attempts(failure.class != final))
			})
		})
	}
}

// countedBody is a body that can be read only once.
type countedBody struct {
	io.Reader
	closed atomic.Int32
}

func (b *countedBody) Close() error { b.closed.Add(1); return nil }

func TestAnyRequestTriesAnotherMemberIfItCouldNotConnect(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.refuse(5)
		body := &countedBody{Reader: strings.NewReader("job")}
		status, err := n.do(t.Context(), "POST", "/", body, "Idempotency-Key", "")
		require.Equal(t, 200, status, err)
		require.Equal(t, "job", n.take()[0].body)
		synctest.Wait()
		require.EqualValues(t, 1, body.closed.Load())
	})
}

func TestABodyWithoutGetBodyIsRetriedAfterSilence(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(hang)
		body := &countedBody{Reader: strings.NewReader("job")}
		status, err := n.do(t.Context(), "POST", "/", body)
		require.Equal(t, 200, status, err)
		require.Equal(t, "job", n.take()[1].body)
		synctest.Wait()
		require.EqualValues(t, 1, body.closed.Load())
	})
}

func TestABodyThatWaitsForItsSourceIsNeitherReadAheadNorRetried(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		source, sink := io.Pipe()
		go func() {
			_, _ = io.WriteString(sink, "begun, ")
			time.Sleep(time.Hour)
			_ = sink.CloseWithError(errors.New("the source has failed"))
		}()
		_, err := n.do(t.Context(), "POST", "/", source)
		require.ErrorContains(t, err, "the source has failed")
		synctest.Wait()
		require.Len(t, n.take(), 1)
	})
}

func TestTheErrorSaysWhetherAWriteMayHaveBeenApplied(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.refuse(1e6)
		begun, body := time.Now(), &countedBody{Reader: strings.NewReader("job")}
		_, err := n.do(t.Context(), "POST", "/", body)
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.ErrorContains(t, err, "connection refused")
		require.InDelta(t, 59.5, time.Since(begun).Seconds(), 0.5)
		require.EqualValues(t, 1, body.closed.Load())

		// The last attempt has changed nothing, but the first may have.
		n.refuse(0)
		n.play(die, answer(507, `{"error":"the disk is full","changed":"no"}`))
		_, err = n.do(t.Context(), "POST", "/", nil)
		require.ErrorContains(t, err, "the disk is full); the write may have been applied")
		require.NotErrorIs(t, err, client.ErrNotApplied)
	})
}

func TestRetryAfterIsHonored(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		// The member's clock is a day ahead.
		date := func(d time.Duration) string { return time.Now().Add(24*time.Hour + d).UTC().Format(http.TimeFormat) }
		inSeconds := answer(503, "", "Retry-After", "7")
		n.play(inSeconds, answer(503, "", "Date", date(0), "Retry-After", date(5*time.Second)), inSeconds)
		n.succeed("POST", "/")
		seen := n.take()
		require.Equal(t, seen[1].host, seen[3].host)
		require.Equal(t, 5*time.Second, seen[3].at.Sub(seen[0].at))

		n.set(answer(503, `{"error":"too many keys","changed":"no"}`, "Retry-After", "3599"), "n1", "n2", "n3")
		begun := time.Now()
		status, err := n.do(t.Context(), "POST", "/", nil)
		require.Equal(t, 503, status, err)
		require.Len(t, n.take(), 3)
		require.Zero(t, time.Since(begun), "there is no point in waiting")
	})
}

func TestAMemberThatHangsIsLeftAndAvoided(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(hang, "n2")
		begun := time.Now()
		for range 30 {
			n.succeed("POST", "/")
		}
		require.Equal(t, 12*time.Second, time.Since(begun))
		require.Len(t, n.take(), 31)

		n.play(unchanged, unchanged, unchanged)
		n.succeed("POST", "/")
		require.Less(t, time.Since(begun), 13*time.Second, "a short wait for the others is better than that member")

		n.set(nil, "n2")
		n.readmit()
		hosts := map[string]int{}
		for range 6 {
			n.succeed("POST", "/")
			hosts[n.take()[0].host]++
		}
		require.Equal(t, 2, hosts["n2"], "it has recovered")
	})
}

func TestNoTimeoutAbortsAProgressingOrUnretriableRequest(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.play(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Hour) })
		n.succeed("POST", "/", "Idempotency-Key", "")

		n.play(func(w http.ResponseWriter, _ *http.Request) {
			w.(http.Flusher).Flush()
			time.Sleep(time.Hour)
		})
		n.succeed("GET", "/download")

		upload := strings.Repeat("x", 2<<20)
		r, err := http.NewRequest("PUT", "/", strings.NewReader(upload))
		require.NoError(t, err)
		r.Body = io.NopCloser(slowReader{r.Body})
		response, err := n.client.Do(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		seen := n.take()
		require.Len(t, seen, 3)
		require.Empty(t, seen[2].header.Get("Idempotency-Expires"), "it might have expired on the way")
	})
}

type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(10 * time.Second)
	return r.Reader.Read(p)
}

func TestCallersContextEndsTheRetries(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, c := range []struct {
			handler   http.HandlerFunc
			unapplied bool
		}{{hang, false}, {answer(503, `{"error":"busy","changed":"no"}`, "Retry-After", "10"), true}} {
			n.set(c.handler, "n1", "n2", "n3")
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			begun := time.Now()
			_, err := n.do(ctx, "POST", "/", nil)
			require.Equal(t, 3*time.Second, time.Since(begun))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.True(t, err.(*url.Error).Timeout())
			require.Equal(t, c.unapplied, errors.Is(err, client.ErrNotApplied))

			n.take()
			body := &countedBody{Reader: strings.NewReader("job")}
			_, err = n.do(ctx, "POST", "/", body)
			require.ErrorIs(t, err, client.ErrNotApplied)
			require.Empty(t, n.take())
			require.EqualValues(t, 1, body.closed.Load())
		}

		n.transport.RetryFor = -1
		status, _ := n.do(t.Context(), "POST", "/", nil)
		require.Equal(t, 503, status)
		require.Len(t, n.take(), 1)
	})
}

func TestARedirectKeepsTheKey(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.succeed("POST", "/")
		n.take()
		to := func(location string) http.HandlerFunc { return answer(307, "", "Location", location) }
		n.play(die, to("/moved"), to("http://n2/leader"), to("http://elsewhere/"))
		status, err := n.do(t.Context(), "POST", "/", strings.NewReader("job"))
		require.Equal(t, 200, status, err)
		seen := n.take()
		require.Len(t, seen, 5)
		require.Equal(t, "n2", seen[3].host)
		for _, r := range seen[1:] {
			require.Equal(t, seen[0].key(), r.key())
			require.Equal(t, seen[0].header["Idempotency-Expires"], r.header["Idempotency-Expires"])
			require.True(t, r.isRetry())
			require.Equal(t, "job", r.body)
		}
	})
}

func TestTheExpiryOfAKeyFollowsTheServicesClock(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		date := func(ahead time.Duration) string { return time.Now().Add(ahead).UTC().Format(http.TimeFormat) }
		withClock := func(ahead time.Duration) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Date", date(ahead)) }
		}
		expiry := func(header ...string) string {
			n.succeed("POST", "/", header...)
			return n.take()[0].header.Get("Idempotency-Expires")
		}
		const life = 74 * time.Second

		// This machine's clock is an hour behind, and that of one member is a day ahead.
		n.set(withClock(time.Hour), "n1", "n2")
		n.set(withClock(24*time.Hour), "n3")
		require.Empty(t, expiry(), "it does not know the service's time yet")
		require.NotEmpty(t, expiry())
		require.NotEmpty(t, expiry())
		require.Equal(t, date(time.Hour+life), expiry())
		require.Empty(t, expiry("Idempotency-Key", "mine"), "the caller may repeat its own key at any time")

		// The log's time is ahead of all clocks.
		n.set(nil, "n1", "n2", "n3")
		n.play(unknown, unknown, answer(422, `{"error":"expired","changed":"maybe"}`, "Idempotency-Expires", date(48*time.Hour)))
		status, _ := n.do(t.Context(), "POST", "/", nil)
		require.Equal(t, 422, status)
		seen := n.take()
		require.Equal(t, seen[0].header["Idempotency-Expires"], seen[2].header["Idempotency-Expires"])
		require.Equal(t, date(48*time.Hour+life), expiry())
	})
}

// A program sets the longest AttemptTimeout to wait for ever.
func TestEndlessAttemptTimeoutDoesNotExpireKeys(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.transport.AttemptTimeout = math.MaxInt64
		n.succeed("POST", "/")
		n.succeed("POST", "/")
		expires, err := http.ParseTime(n.take()[1].header.Get("Idempotency-Expires"))
		require.NoError(t, err)
		require.Greater(t, expires, time.Now())
	})
}

func TestInvalidUseFailsImmediately(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	post := func(transport *client.Transport, user string) error {
		r, err := http.NewRequest("POST", "/", nil)
		require.NoError(t, err)
		r.Header.Set("User", user)
		response, err := transport.RoundTrip(r)
		if err == nil {
			err = response.Body.Close()
		}
		transport.CloseIdleConnections()
		return err
	}
	trusting := client.New(server.URL)
	trusting.TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig
	require.NoError(t, post(trusting, "ann"))

	for want, err := range map[string]error{
		"at least one member":  post(client.New(), ""),
		"URL number 2":         post(client.New(server.URL, "127.0.0.1:8080"), ""),
		"only a scheme":        post(client.New(server.URL+"/api"), ""),
		"not from New":         post(&client.Transport{}, ""),
		"certificate":          post(client.New(server.URL), ""),
		"invalid header field": post(trusting, "a\nb"),
	} {
		require.ErrorContains(t, err, want)
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.NotContains(t, err.Error(), "attempts")
	}
}
