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
// the times at which expiring keys will end those two conditions. The argument "advice" is a sentence on what the program can do.
func OfKeys(limit uint64, high, full, now time.Time, advice string) []Finding {
	advice = "Each command takes a key, so one request may take many. To make keys expire sooner, let HTTP clients send the header " +
		"Idempotency-Expires, or lower client.Transport.RetryFor. " + advice
	switch {
	case now.Before(full):
		return []Finding{{Kind: KeysFull, Text: fmt.Sprintf("the table of %d idempotency keys is full, "+
			"so commands with new keys fail for %v. %s", limit, rounded(full.Sub(now)), advice)}}
	case now.Before(high):
		return []Finding{{Kind: KeysHigh, Text: fmt.Sprintf("the table of %d idempotency keys is "+
			"nearly full, and commands with new keys fail once it is. %s", limit, advice)}}
	}
	return nil
}
