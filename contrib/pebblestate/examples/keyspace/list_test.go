package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPageTakesOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		keys, err := mergePages(t.Context(), func(_ context.Context, group string) ([]string, error) {
			time.Sleep(time.Second)
			return []string{"a" + group, "b" + group}, nil
		})
		require.NoError(t, err)
		require.Equal(t, time.Second, time.Since(begun))
		require.Len(t, keys, pageSize)
		require.IsIncreasing(t, keys)
		require.Equal(t, "b"+groupName(0), keys[*groups])
	})
}

func TestPageFailsWithTheFirstGroupThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := errors.New("the group is lost")
		_, err := mergePages(t.Context(), func(ctx context.Context, group string) ([]string, error) {
			if group == groupName(7) {
				return nil, lost
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		require.Equal(t, lost, err)
	})
}
