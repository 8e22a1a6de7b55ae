package apply

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
)

func TestARetryGetsTheStatusOfItsError(t *testing.T) {
	refusal := fmt.Errorf("order 7: %w", callerr.NewStatusError(404, "not found"))
	want := callerr.NewStatusError(404, "order 7: not found")
	require.Equal(t, "\x09order 7: not found; service.Error status 404", string(resultOf(refusal).encoded), "this format never changes")

	l := newSessionLog(t, &tape{result: func(string) any { return refusal }})
	l.apply(begin(1), call(1, 1, "a"))
	for i := range maxResultBytes/liveBytes + 1 {
		l.apply(keyed(fmt.Sprint(i), "a"))
	}
	require.Equal(t, want, l.apply(keyed("0", "a"))[0].value, "after later results have taken its place in memory")
	l.reload()
	for _, got := range l.apply(keyed("1", "a"), call(1, 1, "a")) {
		require.Equal(t, want, got.value, "from a snapshot")
	}
}

func FuzzStoredError(f *testing.F) {
	for _, text := range []string{"", "no", statusMark, "no" + statusMark + "404", statusMark + "0", statusMark + "200"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Error(t, decodeError(text))
		for _, err := range []error{errors.New(text), callerr.NewStatusError(410, text)} {
			require.Equal(t, err, decodeError(string(encodeError(err)[1:])))
		}
	})
}
