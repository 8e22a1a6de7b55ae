package admin_test

import (
	"bytes"
	"context"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type orders struct{ Placed typed.Log[string] }

// shop is a Host with one typed group, which pays for each order.
type shop struct {
	host     *node.Host
	member   *node.Node
	order    *typed.CommandOf[string, bool]
	payments atomic.Int32
}

func newShop(t *testing.T, pays bool) *shop {
	s, app := &shop{host: hosttest.New(t, "n1").Hosts["n1"]}, typed.New[orders]()
	s.order = typed.Command(app, "order", func(o *orders, e raft.Entry, item string) (bool, error) {
		o.Placed.Append(e, "", item)
		return true, nil
	})
	feed := typed.Feed(app, "placed", func(o *orders) *typed.Log[string] { return &o.Placed })
	feed.Deliver("pay", func(ctx context.Context, _ string, events []typed.Event[string]) error {
		if !pays {
			<-ctx.Done()
			return ctx.Err()
		}
		s.payments.Add(int32(len(events)))
		return nil
	})
	var err error
	s.member, err = s.host.Start(node.Options{Group: "g", StateMachine: app.NewMachine(), Bootstrap: node.BootstrapIfEmpty,
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}}})
	require.NoError(t, err)
	_, err = s.member.Read(t.Context())
	require.NoError(t, err)
	return s
}

func (s *shop) post(target string, body []byte) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	admin.HostHandler(s.host, anybody).ServeHTTP(w, httptest.NewRequest("POST", target, bytes.NewReader(body)))
	time.Sleep(5 * time.Second)
	return w
}

func TestACopyActsOnlyIfAsked(t *testing.T) {
	for name, query := range map[string]string{"one group": "?group=g&", "a Host": "?"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				real, other := newShop(t, false), newShop(t, true)
				_, err := real.order.Do(t.Context(), real.member, "tea")
				require.NoError(t, err)
				backup := real.post("/backup"+query, nil).Body.Bytes()

				refused := other.post("/restore"+query, backup)
				require.Equal(t, 400, refused.Code)
				require.Regexp(t, `(?s)release 16.*upgrade.*"changed": ?"no".*hold=true.*hold=false`, refused.Body.String())
				require.Equal(t, 400, other.post("/restore"+query+"hold=no", backup).Code)
				require.Equal(t, 200, other.post("/restore"+query+"hold=true", backup).Code)
				require.Zero(t, other.payments.Load())

				require.Equal(t, 200, other.post("/restore"+query+"hold=false", backup).Code)
				require.EqualValues(t, 1, other.payments.Load())
				require.Equal(t, 200, real.post("/restore"+query, backup).Code, "a group's own backup needs no answer")
			})
		})
	}
}
