package service

import (
	"context"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAStreamOutlastsTheRequestTimeoutAndEndsInAShutdown(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{RequestTimeout: 100 * time.Millisecond})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := serve(ctx, s, mountHost(t, s), func(w http.ResponseWriter, r *http.Request) {
		stream := StreamContext(r)
		<-r.Context().Done()
		if stream.Err() == nil {
			_, _ = io.WriteString(w, "open, ")
		}
		stop()
		<-stream.Done()
		_, _ = io.WriteString(w, "ended") // is lost if the shutdown has to cut the stream off
	})
	awaitStatus(t, 200, url+"/raft/readyz")

	require.Equal(t, "open, ended", ask("GET", url+"/watch").body)
	require.NoError(t, <-ended)
}

func TestAStreamEndsWhenItsClientLeaves(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	left := make(chan struct{})
	ended := serve(ctx, s, mountHost(t, s), func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-StreamContext(r).Done()
		close(left)
	})
	awaitStatus(t, 200, url+"/raft/readyz")

	response, err := http.Get(url + "/watch")
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())

	<-left
	stop()
	require.NoError(t, <-ended)
}

func TestAStreamOfAnotherServerHasTheContextOfItsRequest(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)
	require.Equal(t, r.Context(), StreamContext(r))
}

func TestAShutdownFinishesRequestsUnderTheLongestRequestTimeout(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{RequestTimeout: math.MaxInt64})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := serve(ctx, s, mountHost(t, s), func(w http.ResponseWriter, r *http.Request) {
		stop()
		<-StreamContext(r).Done()
		time.Sleep(50 * time.Millisecond) // the rest of the route's work
		_, _ = io.WriteString(w, "finished")
	})
	awaitStatus(t, 200, url+"/raft/readyz")

	require.Equal(t, "finished", ask("POST", url+"/").body)
	require.NoError(t, <-ended)
}
