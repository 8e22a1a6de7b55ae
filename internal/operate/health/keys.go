package health

import (
	"fmt"
	"time"
)

// The kinds of warnings about a group's idempotency keys.
const (
	KeysHigh = "keys-high"
	KeysFull = "keys-full"
)

// OfKeys returns a warning if a table of idempotency keys is full or nearly full. The arguments "full" and "high" are
// the times at which expiring keys will end those two conditions.
func OfKeys(limit uint64, high, full, now time.Time, advice string) []Finding {
	switch {
	case now.Before(full):
		return []Finding{{Kind: KeysFull, Text: fmt.Sprintf("the table of %d idempotency keys is full, "+
			"so commands with new keys fail for %v: %s", limit, rounded(full.Sub(now)), advice)}}
	case now.Before(high):
		return []Finding{{Kind: KeysHigh, Text: fmt.Sprintf("the table of %d idempotency keys is "+
			"nearly full, and commands with new keys fail once it is: %s", limit, advice)}}
	}
	return nil
}
