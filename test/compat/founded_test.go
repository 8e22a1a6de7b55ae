package compat

import "testing"

// TestLongFoundedStored continues from each release's golden directories of groups that have begun with existing data,
// and of a log that begins with a gap. Then the last release takes them back. testdata/founded says what is in them.
func TestLongFoundedStored(t *testing.T) {
	long(t)
	continueRounds(t, "founded.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "founded"))
	})
}
