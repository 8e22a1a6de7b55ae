package typed_test

import (
	"errors"
	"net/netip"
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

// hostBook has a Map whose values have an imported encoding H, and one with the program's own encoding C.
type hostBook[H, C any] struct {
	Hosts typed.Map[int, codedItem[H]]
	Codes typed.Map[int, C]
}

// Another type for C changes the executable's ID, as a new build does.
func TestNewBuildReadsNoMapWhoseEncodingsAreImported(t *testing.T) {
	first := typed.New[hostBook[netip.Addr, spacedCode]]()
	fill := typed.Command(first, "fill", func(b *hostBook[netip.Addr, spacedCode], _ raft.Entry, _ none) (none, error) {
		for i := range 200 {
			b.Hosts.Set(i, codedItem[netip.Addr]{netip.AddrFrom4([4]byte{10, 0, 0, byte(i)})})
		}
		b.Codes.Set(0, spacedCode{"a b"})
		return none{}, nil
	})
	disk := &kvtest.Disk{}
	m := must(openOn(t, disk, first))
	must(fill.Do(t.Context(), newDirect(t, m), none{}))

	_, err := restartOn(t, disk, m, typed.New[hostBook[netip.Addr, strictCode]]())
	require.ErrorContains(t, err, "the format is too old", "the program's own encoding is checked")
	_, err = openOn(t, disk, typed.New[hostBook[netip.AddrPort, spacedCode]]())
	require.ErrorIs(t, err, raft.ErrFormat, "another imported type is checked")

	m = must(openOn(t, disk, typed.New[hostBook[netip.Addr, dashedCode]]()))
	require.Zero(t, bridge.MachineOf(m).Progress(), "the start has read the hosts")
}
