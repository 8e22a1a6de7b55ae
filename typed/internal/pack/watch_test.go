package pack

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWatcherSeesWhatSharesMemoryWithTheCaller(t *testing.T) {
	var table Table
	var seen []*[]int
	var writes []bool
	table.Watch(func(_ string, value any, write bool) {
		list, _ := value.(*[]int)
		seen, writes = append(seen, list), append(writes, write)
	})
	key, stored := "k", []int{1}
	var read, unwatched []int
	table.Set(&key, &stored)
	table.Get(&key, &read)
	table.Peek(&key, &unwatched)
	table.Delete(&key)

	stored[0], read[0] = 2, 3
	require.Equal(t, []*[]int{{2}, {3}, nil}, seen)
	require.Equal(t, []bool{true, false, true}, writes)
}
