package typed

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestManyWatchesAreWokenTogetherAfterAPause(t *testing.T) {
	for waiters, pause := range map[int]time.Duration{1: 0, 99: 0, 100: time.Millisecond, 20_000: 50 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var s changeSignal
			wait := func() (changed <-chan struct{}) {
				for range waiters {
					changed = s.next()
				}
				return changed
			}
			began := time.Now()

			first := wait()
			s.notify()
			<-first
			require.Zero(t, time.Since(began), "the first change is signaled at once")

			second := wait()
			s.notify()
			s.notify()
			<-second
			require.Equal(t, pause, time.Since(began))

			select {
			case <-wait():
				t.Error("the signal came without a change")
			case <-time.After(time.Second):
			}
		})
	}
}
