package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const ms = time.Millisecond

func TestPassageCapacity(t *testing.T) {
	const backlog = 500 * ms
	for name, c := range map[string]struct {
		passage
		want int64
	}{
		"an overload lowers it":                 {passage{position: 20, took: 2000 * ms, busy: 2000 * ms}, 5},
		"one long command leaves none":          {passage{position: 1, took: 4000 * ms, busy: 4000 * ms}, 0},
		"a short backlog raises it":             {passage{position: 20, took: 400 * ms, busy: 400 * ms}, 25},
		"one command can become two":            {passage{position: 1, took: 490 * ms, busy: 490 * ms}, 2},
		"quick commands on a short link":        {passage{position: 20, took: 2 * ms}, 42},
		"quick commands on a long link":         {passage{position: 20, took: 200 * ms}, 160},
		"the round trip outlasts the backlog":   {passage{position: 20, took: 1000 * ms, busy: 500 * ms}, 40},
		"a long outage justifies only a little": {passage{position: 20, took: time.Minute, busy: 500 * ms}, 60},
	} {
		assert.Equal(t, c.want, c.capacity(backlog), name)
	}
}
