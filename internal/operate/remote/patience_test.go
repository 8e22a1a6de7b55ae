package remote

import (
	"context"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALookupDoesNotCountAgainstAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := withPatience(t.Context(), ReadTime)
		defer cancel()
		trace := httptrace.ContextClientTrace(ctx)
		trace.DNSStart(httptrace.DNSStartInfo{})
		time.Sleep(5 * ReadTime)
		trace.DNSDone(httptrace.DNSDoneInfo{})

		resolved := time.Now()
		<-ctx.Done()
		require.Equal(t, ReadTime, time.Since(resolved))
		require.ErrorIs(t, context.Cause(ctx), context.DeadlineExceeded)
	})
}
