package discovery

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// U+E0080 is unassigned, and stands for a letter that only a later version of Go knows.
func TestStoredAddressMayHaveALetterOfALaterGo(t *testing.T) {
	recordWith := func(addr string) Record { return Record{ID: "a", Chosen: []Founder{{ID: "a", Addr: addr}}} }
	require.NoError(t, recordWith("unix:/run/\U000E0080.sock").check())
	require.Error(t, recordWith("unix:/run/\x1b.sock").check())
}
