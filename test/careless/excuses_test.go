package careless

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/test/internal/table"
)

// excuse allows alarms in the layer for hashicorp/raft, where that library has the same limit. No other column may have one.
type excuse struct {
	// cells is a regular expression for whole names of cells.
	cells  string
	alarms []table.Alarm
	// quote is the sentence of docs/GUARANTEES.md that tells users of the limit.
	quote string
}

var excuses = []excuse{
	{`hashicorp/open-port-own`, []table.Alarm{leaked}, "Its transport sends plain text, unless your `StreamLayer` has TLS."},
	{`hashicorp/nothing-set`, []table.Alarm{mute}, "Only `BootstrapCluster` creates a group, which no error says."},
	{`hashicorp-bootstrapping/(nothing-set|volume-of-one-alone|volumes-.*|logs-.*)`, []table.Alarm{unasked, wrong, mute},
		"It does so on any empty member, so call it only at the first start."},
	{`hashicorp/volumes-of-majority-beside-survivor`, []table.Alarm{wrong}, "A member that has lost its data still votes"},
	{`hashicorp/recycled-address.*`, []table.Alarm{wrong, down}, "A member joins any group that has its ID and its address."},
	{`hashicorp/clone-(of-.*|during-outage)`, []table.Alarm{mute}, copyDialsOriginal},
	{`hashicorp/clone-replaces-original`, []table.Alarm{down}, copyDialsOriginal},
}

const copyDialsOriginal = "A copy of a group dials the original, without saying so, until `RecoverCluster` gives it its own addresses."

func (e *excuse) covers(cell string) bool {
	return regexp.MustCompile("^(" + e.cells + ")$").MatchString(cell)
}

// excuseFor returns nil if the alarm has no excuse.
func excuseFor(cell string, kind table.Alarm) *excuse {
	for _, e := range excuses {
		if e.covers(cell) && slices.Contains(e.alarms, kind) {
			return &e
		}
	}
	return nil
}

func TestExcusesQuoteTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/GUARANTEES.md")
	require.NoError(t, err)
	text, cells := strings.Join(strings.Fields(string(page)), " "), slices.Collect(maps.Keys(allCells()))
	for _, e := range excuses {
		assert.True(t, strings.Contains(text, e.quote), "the page does not say %q: drop the excuse, or quote the new sentence", e.quote)
		assert.True(t, slices.ContainsFunc(cells, e.covers), "no cell matches %s", e.cells)
		assert.True(t, strings.HasPrefix(e.cells, "hashicorp"), "only the layer may have an excuse: %s", e.cells)
	}
}
