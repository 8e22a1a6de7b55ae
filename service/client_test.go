package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// applications counts how often each request was applied.
type applications struct {
	ByRequest map[int]int `codec:",small"`
}

// unreliable is a way from package client to three members, on which requests and answers are lost and delayed.
type unreliable struct {
	servers map[string]http.Handler
	// dropHeader is a planted defect: the members never see that header.
	dropHeader string
	delayed    sync.WaitGroup

	mu     sync.Mutex
	chance *rand.Rand
}

func (u *unreliable) RoundTrip(r *http.Request) (*http.Response, error) {
	u.mu.Lock()
	fault, delay := u.chance.IntN(12), time.Duration(u.chance.IntN(300))*time.Second
	u.mu.Unlock()
	serve := func() *http.Response {
		w, arrived := httptest.NewRecorder(), httptest.NewRequest(r.Method, r.URL.Path, nil)
		arrived.Header = r.Header.Clone()
		arrived.Header.Del(u.dropHeader)
		u.servers[r.URL.Host].ServeHTTP(w, arrived)
		w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
		response := w.Result()
		response.Header = w.Header()
		return response
	}
	switch fault {
	case 0:
		return nil, io.ErrUnexpectedEOF
	case 1:
		serve()
		return nil, io.ErrUnexpectedEOF
	case 2: // a proxy makes up a status
		serve()
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
	case 3: // a member is frozen with the request
		u.delayed.Go(func() {
			time.Sleep(delay)
			serve()
		})
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return serve(), nil
}

// writeUnreliably sends writes to a route that passes on their keys, or leaves that to the server. It returns how many have succeeded,
// and one that was applied twice, lost, or applied although the client was told otherwise.
func writeUnreliably(t *testing.T, seed uint64, route, dropHeader string) (succeeded int, mistake error) {
	// The table could not hold the keys of all writes.
	const writes, room = 60, 30
	app := typed.New[applications](typed.KeyLimits(time.Hour, room, 0))
	if dropHeader == keptForAMinute {
		app, dropHeader = typed.New[applications](typed.KeyLimits(time.Minute, room, 0)), expiresHeader
	}
	apply := typed.Command(app, "apply", func(a *applications, _ raft.Entry, request int) (int, error) {
		a.ByRequest[request]++
		return a.ByRequest[request], nil
	})
	all := typed.Query(app, "all", func(a *applications, _ struct{}) (map[int]int, error) { return a.ByRequest, nil })

	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine, rafttest.WithOptions(func(o *node.Options) { o.ElectionTimeout = time.Minute }))
		mux := http.NewServeMux()
		mux.HandleFunc("POST /{route}/{request}", func(w http.ResponseWriter, r *http.Request) {
			var key typed.DoOption
			if r.PathValue("route") == "keyed" {
				key = Key(r, "")
			}
			request, _ := strconv.Atoi(r.PathValue("request"))
			count, err := apply.Do(r.Context(), g.Node("n1"), request, key)
			Reply(w, count, err)
		})
		running, starting := &Server{streams: t.Context()}, &Server{streams: t.Context()}
		running.routes.Store(new(http.Handler(mux)))
		way := &unreliable{chance: rand.New(rand.NewPCG(seed, 1)), dropHeader: dropHeader,
			servers: map[string]http.Handler{"n1": running.handler(), "n2": running.handler(), "n3": starting.handler()}}
		transport := client.New("http://n1", "http://n2", "http://n3")
		transport.Base = way

		acknowledged, unapplied := map[int]bool{}, map[int]bool{}
		for i := range writes {
			response, err := (&http.Client{Transport: transport}).Post(fmt.Sprintf("/%s/%d", route, i), "", nil)
			unapplied[i] = errors.Is(err, client.ErrNotApplied)
			if err == nil && response.StatusCode == http.StatusOK {
				acknowledged[i] = true
			}
			time.Sleep(5 * time.Second)
		}
		way.delayed.Wait()
		counts, err := all.Do(context.Background(), g.Node("n1"), struct{}{})
		require.NoError(t, err)
		succeeded = len(acknowledged)
		for i := range writes {
			if counts[i] > 1 || (acknowledged[i] && counts[i] == 0) || (unapplied[i] && counts[i] > 0) {
				mistake = fmt.Errorf("seed %d: write %d was applied %d times", seed, i, counts[i])
			}
		}
	})
	return succeeded, mistake
}

// keptForAMinute is a planted defect: keys are forgotten early, and late commands are not refused.
const keptForAMinute = "kept for a minute"

func TestTheClientsWritesAreAppliedOnce(t *testing.T) {
	for _, route := range []string{"keyed", "keyless"} {
		for seed := range uint64(3) {
			succeeded, mistake := writeUnreliably(t, seed, route, "")
			require.NoError(t, mistake)
			require.Equal(t, 60, succeeded, "%s, seed %d", route, seed)
		}
		_, mistake := writeUnreliably(t, 0, route, keptForAMinute)
		require.Error(t, mistake)
	}
}

func TestRefusalByAStartingMemberDoesNotCountAsAnAttempt(t *testing.T) {
	var retries []string
	starting := (&Server{}).handler()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		retries = append(retries, r.Header.Get(retryHeader))
		if len(retries) == 1 {
			starting.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	other := httptest.NewServer(server.Config.Handler)
	defer other.Close()
	response, err := (&http.Client{Transport: client.New(server.URL, other.URL)}).Post("/jobs", "", nil)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, []string{"", ""}, retries, "the client relies on the wording of that refusal")
}

func TestAnExpiredKeyAndARetriedAdminRequestAreRefused(t *testing.T) {
	app := typed.New[int]()
	same := typed.Command(app, "same", func(*int, raft.Entry, int) (int, error) { return 0, nil })
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/raft/snapshot", nil)
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set(expiresHeader, "Sun, 09 Sep 2001 01:46:40 GMT") // a second before the entry
	n, err := same.Do(t.Context(), &direct{machine: app.NewMachine()}, 0, Key(r, "ann"))
	Reply(w, n, err)
	require.Equal(t, http.StatusUnprocessableEntity, w.Code)
	require.Contains(t, w.Body.String(), `"changed":"maybe"`)
	require.Equal(t, "Sun, 09 Sep 2001 01:46:41 GMT", w.Header().Get(expiresHeader))

	r.Header.Set(expiresHeader, "soon")
	require.Equal(t, typed.Key("k"), Key(r, ""))

	w = httptest.NewRecorder()
	r.Header.Set(retryHeader, "true")
	(&Server{}).handler().ServeHTTP(w, r)
	require.Equal(t, http.StatusUnprocessableEntity, w.Code)
}
