package otel

import (
	"context"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// scope is the name of the tracer.
const scope = "github.com/jraft-go/jraft/contrib/otel"

// Handler records the commands and queries of each sampled request as spans; see [WithSpans]. Put it inside the handler
// that starts the request's span:
//
//	otelhttp.NewHandler(raftotel.Handler(mux), "queue")
//
// It passes other requests on unchanged.
func Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !trace.SpanFromContext(r.Context()).IsRecording() {
			next.ServeHTTP(w, r)
			return
		}
		traced := r.WithContext(WithSpans(r.Context()))
		next.ServeHTTP(w, traced)
		// An http.ServeMux stores the route in the request, and otelhttp names its span after that.
		r.Pattern = traced.Pattern
		// The server removes the temporary files of an upload only if it finds the form in its own request.
		r.MultipartForm = traced.MultipartForm
	})
}

// WithSpans returns a context whose commands and queries are recorded below the span that is current at each call, by
// that span's provider. A call without a recording span records nothing.
//
// Each call gets a span such as "command enqueue", with one child for each phase, such as "commit" or "method". The
// phases are those that this process can see, because no trace context is sent to other members. Arguments, results and
// the texts of errors are not recorded.
//
// With a plain state machine, [node.Node.Apply] gets the span "command", and [node.Query] the span "query". Node.Read
// and Node.Submit get none.
func WithSpans(ctx context.Context) context.Context {
	return calltime.WithPlainQueries(node.WithTrace(ctx, record))
}

// record creates the spans of a call that has already ended.
func record(ctx context.Context, c node.Call) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return
	}
	kind := "command "
	if c.IsQuery {
		kind = "query "
	}
	attributes := []attribute.KeyValue{attribute.String("jraft.group", string(c.Group))}
	if c.Index != 0 {
		attributes = append(attributes, attribute.Int64("jraft.index", int64(c.Index)))
	}
	if c.HeldBy != "" {
		attributes = append(attributes, attribute.String("jraft.held_by", c.HeldBy))
	}
	tracer := parent.TracerProvider().Tracer(scope)
	ctx, call := tracer.Start(ctx, strings.TrimSpace(kind+c.Name),
		trace.WithTimestamp(c.Phases[0].Begin), trace.WithAttributes(attributes...))
	for _, p := range c.Phases {
		_, phase := tracer.Start(ctx, p.Name, trace.WithTimestamp(p.Begin))
		phase.End(trace.WithTimestamp(p.End))
	}
	if c.Err != nil {
		call.SetStatus(codes.Error, "outcome: "+raft.OutcomeOf(c.Err).String())
	}
	call.End(trace.WithTimestamp(c.Phases[len(c.Phases)-1].End))
}
