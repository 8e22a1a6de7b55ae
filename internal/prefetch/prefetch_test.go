package prefetch

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// lines returns the addresses of the lines that a list loads.
func lines(t *testing.T, l *List) (all []uintptr) {
	for _, s := range l.spans[:l.count] {
		count := uintptr(s) % lineBytes
		require.Positive(t, count)
		for i := range count {
			all = append(all, uintptr(s)-count+i*lineBytes)
		}
	}
	return all
}

func TestListCoversExactlyTheLinesOfARange(t *testing.T) {
	draw := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		from, bytes := uintptr(draw.IntN(1<<20)), uintptr(draw.IntN(1<<draw.IntN(15)))
		var want []uintptr
		for at := from; at < from+bytes; at = at - at%lineBytes + lineBytes {
			want = append(want, at-at%lineBytes)
		}
		var l List
		l.add(from, bytes)
		require.Equal(t, want, lines(t, &l), "%d bytes from %d", bytes, from)
	}
}

func TestListIsBounded(t *testing.T) {
	var l List
	Add(&l, new([1 << 20]byte))
	Add(&l, new(int))
	require.Len(t, lines(t, &l), len(l.spans)*maxLines)

	l.Reset()
	AddSlice(&l, make([]byte, 1<<20))
	require.LessOrEqual(t, len(lines(t, &l)), sliceBytes/lineBytes+1)
}

func TestNilAndEmptyValuesAddNoSpans(t *testing.T) {
	var l List
	Add[int](&l, nil)
	Add(&l, new(struct{}))
	AddSlice[int](&l, nil)
	require.Zero(t, l.count)

	AddSlice(&l, make([]byte, 0, 1))
	require.Len(t, lines(t, &l), 1, "something will be appended")
}

// A list outlives what it names, whose memory may have gone back to the system.
func TestAnyAddressCanBeLoaded(t *testing.T) {
	var l List
	require.Zero(t, testing.AllocsPerRun(10, func() {
		l.Reset()
		l.Load()
		for _, from := range []uintptr{0, 1 << 30, math.MaxUint / 2, math.MaxUint - 100} {
			l.add(from, 5000)
		}
		l.Load()
		Value(&l)
		Value[List](nil)
		Near(&l)
		Near[List](nil)
		NearBytes(nil)
		NearBytes(make([]byte, 0, 1))
	}))
}
