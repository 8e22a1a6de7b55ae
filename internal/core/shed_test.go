package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShedKeepsEntriesOnlyForFollowersThatAnswer(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.SetRetention(c.now, Retention{TrailingEntries: 100})
	c.member("c").hold = true
	has := a.Status().Last.Index
	a.propose("covered")
	c.settle()
	a.save()
	a.propose("not covered")
	c.settle()
	require.EqualValues(t, 1, a.Status().First)

	a.Shed(c.now)
	require.Equal(t, has+1, a.Status().First)

	c.member("c").crash()
	c.pass(2 * a.o.ElectionTimeout)
	a.Shed(c.now)
	require.Equal(t, a.Status().Last.Index, a.Status().First)
}
