package typed_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// These are one type in three releases. The second writes spaces in a new way, and the third no longer reads the old way.
type (
	spacedCode struct{ text string }
	dashedCode struct{ text string }
	strictCode struct{ text string }

	codedItem[C any] struct{ Code C }
	codeBook[C any]  struct{ Items typed.Map[int, codedItem[C]] }
)

func (c spacedCode) MarshalBinary() ([]byte, error) { return []byte(c.text), nil }
func (c dashedCode) MarshalBinary() ([]byte, error) {
	return []byte(strings.ReplaceAll(c.text, " ", "-")), nil
}
func (c strictCode) MarshalBinary() ([]byte, error) { return dashedCode(c).MarshalBinary() }

func (c *spacedCode) UnmarshalBinary(b []byte) error {
	c.text = strings.ReplaceAll(string(b), "-", " ")
	return nil
}

func (c *dashedCode) UnmarshalBinary(b []byte) error { return (*spacedCode)(c).UnmarshalBinary(b) }

func (c *strictCode) UnmarshalBinary(b []byte) error {
	if strings.Contains(string(b), " ") {
		return errors.New("the format is too old")
	}
	return (*spacedCode)(c).UnmarshalBinary(b)
}

func (b *codeBook[C]) items() *typed.Map[int, codedItem[C]] { return &b.Items }

func TestAMapOnDiskIsRewrittenWhenAValuesOwnEncodingChanges(t *testing.T) {
	first, second, third := typed.New[codeBook[spacedCode]](), typed.New[codeBook[dashedCode]](), typed.New[codeBook[strictCode]]()
	typed.Index[spacedCode](first, "code", (*codeBook[spacedCode]).items, "Code")
	byCode := typed.Index[dashedCode](second, "code", (*codeBook[dashedCode]).items, "Code")
	// Only the encoding of the last item changes.
	const last = 200
	fill := typed.Command(first, "fill", func(b *codeBook[spacedCode], _ raft.Entry, _ none) (none, error) {
		for i := range last {
			b.Items.Set(i, codedItem[spacedCode]{spacedCode{"plain"}})
		}
		b.Items.Set(last, codedItem[spacedCode]{spacedCode{"a b"}})
		return none{}, nil
	})
	disk := &kvtest.Disk{}
	m := must(openOn(t, disk, first))
	must(fill.Do(t.Context(), newDirect(t, m), none{}))

	m = must(restartOn(t, disk, m, first))
	require.Zero(t, bridge.MachineOf(m).Progress(), "the same program reads no Map at its start")

	_, err := restartOn(t, disk, m, third)
	require.ErrorIs(t, err, raft.ErrFormat)
	require.ErrorContains(t, err, "the format is too old")

	m = must(openOn(t, disk, second))
	book := m.(interface{ TypedState() any }).TypedState().(*codeBook[dashedCode])
	require.Equal(t, []int{last}, keysIn(byCode.Range(book, typed.Equal(dashedCode{"a b"}))))

	_, err = restartOn(t, disk, m, third)
	require.NoError(t, err)
}
