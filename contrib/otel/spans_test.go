package otel_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	raftotel "github.com/jraft-go/jraft/contrib/otel"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type counter struct{ Sum int }

var (
	app = typed.New[counter]()
	add = typed.Command(app, "add", func(c *counter, _ raft.Entry, n int) (int, error) {
		time.Sleep(3 * time.Millisecond)
		c.Sum += n
		return c.Sum, nil
	})
	sum = typed.Query(app, "sum", func(c *counter, _ struct{}) (int, error) { return c.Sum, nil })
)

// childrenOf returns the spans directly below the parent, in the order in which they ended, and their names.
func childrenOf(t *testing.T, all []sdk.ReadOnlySpan, parent sdk.ReadOnlySpan) (spans []sdk.ReadOnlySpan, names []string) {
	for _, s := range all {
		if s.Parent().Equal(parent.SpanContext()) {
			require.WithinRange(t, s.StartTime(), parent.StartTime(), s.EndTime())
			require.WithinRange(t, s.EndTime(), s.StartTime(), parent.EndTime())
			spans, names = append(spans, s), append(names, s.Name())
		}
	}
	return spans, names
}

func TestSpansArriveBelowTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine,
			rafttest.WithOptions(func(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) }))
		n := g.Node(g.Leader())
		var index raft.Index
		mux := http.NewServeMux()
		mux.HandleFunc("POST /add", func(_ http.ResponseWriter, r *http.Request) {
			_, err := add.Do(r.Context(), n, 1, typed.IndexTo(&index))
			require.NoError(t, err)
			_, err = sum.Do(r.Context(), n, struct{}{})
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(r.Context(), time.Millisecond)
			defer cancel()
			_, err = add.Do(ctx, n, 1)
			require.Error(t, err)
			time.Sleep(time.Second)
		})
		recorder := tracetest.NewSpanRecorder()
		ctx, request := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder)).Tracer("test").Start(t.Context(), "request")
		r := httptest.NewRequestWithContext(ctx, "POST", "/add", nil)

		raftotel.Handler(mux).ServeHTTP(httptest.NewRecorder(), r)
		request.End()

		require.Equal(t, "POST /add", r.Pattern)
		all := recorder.Ended()
		calls, names := childrenOf(t, all, all[len(all)-1])
		require.Equal(t, []string{"command add", "query sum", "command add"}, names)
		require.Contains(t, calls[0].Attributes(), attribute.Int64("jraft.index", int64(index)))
		phases, names := childrenOf(t, all, calls[0])
		require.Equal(t, []string{"trial", "commit", "queue", "method", "reply"}, names)
		require.Equal(t, 3*time.Millisecond, phases[3].EndTime().Sub(phases[3].StartTime()))
		_, names = childrenOf(t, all, calls[1])
		require.Equal(t, []string{"confirm", "queue", "method", "reply"}, names)
		require.Equal(t, codes.Unset, calls[0].Status().Code)
		require.Equal(t, codes.Error, calls[2].Status().Code)
	})
}

type plain struct{}

func (plain) Apply(raft.Entry) any             { return nil }
func (plain) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (plain) Restore(fsm.SnapshotReader) error { return nil }

func TestQueryOfAPlainStateMachineHasASpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return plain{} },
			rafttest.WithOptions(func(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) }))
		n := g.Node(g.Leader())
		recorder := tracetest.NewSpanRecorder()
		ctx, request := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder)).Tracer("test").Start(t.Context(), "request")
		ctx = raftotel.WithSpans(ctx)
		read := func() (int, error) {
			time.Sleep(3 * time.Millisecond)
			return 7, nil
		}

		_, err := n.Apply(ctx, []byte("x"))
		require.NoError(t, err)
		value, err := node.Query(ctx, n, read)
		require.NoError(t, err)
		require.Equal(t, 7, value)
		ownTrace := node.WithTrace(ctx, func(context.Context, node.Call) { t.Error("WithTrace does not cover Query") })
		_, err = node.Query(ownTrace, n, read)
		require.NoError(t, err)
		request.End()

		all := recorder.Ended()
		calls, names := childrenOf(t, all, all[len(all)-1])
		require.Equal(t, []string{"command", "query"}, names)
		phases, names := childrenOf(t, all, calls[1])
		require.Equal(t, []string{"confirm", "queue", "method"}, names)
		require.Equal(t, 3*time.Millisecond, phases[2].EndTime().Sub(phases[2].StartTime()))
	})
}

// The server removes the temporary files of an upload only if it finds the form in its own request.
func TestHandlerPassesBackTheMultipartForm(t *testing.T) {
	ctx, _ := sdk.NewTracerProvider().Tracer("test").Start(t.Context(), "request")
	r := httptest.NewRequestWithContext(ctx, "POST", "/upload", strings.NewReader("--end--"))
	r.Header.Set("Content-Type", "multipart/form-data; boundary=end")

	raftotel.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		require.NoError(t, r.ParseMultipartForm(0))
	})).ServeHTTP(nil, r)

	require.NotNil(t, r.MultipartForm)
}

func TestRequestThatIsNotSampledCostsNothing(t *testing.T) {
	ctx, _ := sdk.NewTracerProvider(sdk.WithSampler(sdk.NeverSample())).Tracer("test").Start(t.Context(), "request")
	r := httptest.NewRequestWithContext(ctx, "POST", "/add", nil)
	var got *http.Request
	handler := raftotel.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r }))

	require.Zero(t, testing.AllocsPerRun(10, func() { handler.ServeHTTP(nil, r) }))
	require.Same(t, r, got)
}
