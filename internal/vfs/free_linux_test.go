package vfs

import (
	"errors"
	"math"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFreeBytes(t *testing.T) {
	type stat = syscall.Statfs_t
	for name, c := range map[string]struct {
		stat stat
		want int64
	}{
		"ext4":             {stat{Blocks: 99, Bavail: 10, Bsize: 4096, Frsize: 4096}, 40960},
		"virtiofs":         {stat{Blocks: 99, Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, 40960},
		"no fragment size": {stat{Blocks: 99, Bavail: 10, Bsize: 512}, 5120},
		"full":             {stat{Blocks: 99, Bfree: 5, Frsize: 4096}, 0},
		"overdrawn":        {stat{Blocks: 99, Bavail: math.MaxUint64 - 3, Frsize: 4096}, 0},
		"exabytes":         {stat{Blocks: 1 << 53, Bavail: 1 << 53, Frsize: 4096}, math.MaxInt64},
	} {
		got, err := freeBytes(&c.stat)
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
	for name, s := range map[string]stat{
		"tmpfs without a limit": {Bsize: 4096, Frsize: 4096},
		"counts of -1":          {Blocks: math.MaxUint64, Bavail: math.MaxUint64, Frsize: 4096},
		"no unit":               {Blocks: 99, Bavail: 10},
	} {
		_, err := freeBytes(&s)
		require.ErrorIs(t, err, errors.ErrUnsupported, name)
	}
}
