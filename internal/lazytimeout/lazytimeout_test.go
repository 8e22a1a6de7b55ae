package lazytimeout

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimeoutEndsAsAnOrdinaryContextDoes(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*Context, context.CancelFunc)
		want error
	}{
		"time":    {func(*Context, context.CancelFunc) { time.Sleep(time.Second) }, context.DeadlineExceeded},
		"parent":  {func(_ *Context, cancel context.CancelFunc) { cancel() }, context.Canceled},
		"release": {func(ctx *Context, _ context.CancelFunc) { ctx.Release() }, context.Canceled},
	} {
		for _, started := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				parent, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				ctx := New(parent, time.Second)
				defer ctx.Release()
				if started {
					ctx.Done()
				}
				end, _ := ctx.Deadline()
				require.Equal(t, time.Second, time.Until(end))
				require.NoError(t, ctx.Err())

				c.end(ctx, cancel)
				synctest.Wait()

				require.Equal(t, c.want, ctx.Err(), name)
				<-ctx.Done()
				require.Equal(t, c.want, context.Cause(ctx), name)
			})
		}
	}
}
