package service

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestAnotherGroupAtAReusedAddressRunsNoRoute(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		own, other := newAddressed(t, 3, true), newAddressed(t, 3, true)
		own.handle("/visit/{$}", func(_ http.ResponseWriter, r *http.Request) { assert.Empty(t, r.Header.Get(groupHeader)) })
		other.handle("/visit/{$}", func(http.ResponseWriter, *http.Request) { t.Error("the other group has got a request") })
		c := own.clientOfFounders()
		use := func() {
			for range 15 {
				require.Equal(t, 200, statusOf(c.Post("/visit/", "", nil)))
				require.Equal(t, 200, statusOf(c.Get("/visit/")))
				time.Sleep(time.Second)
			}
		}
		use()
		time.Sleep(time.Minute)
		c.CloseIdleConnections()
		copy(own.servers[:2], other.servers)
		use()
	})
}
