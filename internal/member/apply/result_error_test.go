package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// These types are not registered with gob.
type (
	codeError    string
	missingError struct{ Name string }
	hiddenError  struct{ code int }
	// deniedError has the same text for every code.
	deniedError struct{ Code int }
)

func (e codeError) Error() string            { return string(e) }
func (e *missingError) Error() string        { return e.Name + " is missing" }
func (e *missingError) Is(target error) bool { return target == fs.ErrNotExist }
func (deniedError) Error() string            { return "denied" }
func (e *hiddenError) Error() string         { return fmt.Sprint("code ", e.code) }

func TestStoredErrorMatchesLikeTheOriginal(t *testing.T) {
	empty, missing, hidden := errors.New("empty"), &missingError{"a"}, &hiddenError{1}
	notFound := callerr.NewStatusError(404, "empty")
	gone := fmt.Errorf("gone: %w", notFound)
	both := errors.Join(errors.Join(empty, missing), gone)
	targets := []error{empty, missing, hidden, notFound, gone, both, callerr.NewStatusError(409, "empty"), codeError("empty"),
		context.DeadlineExceeded, fs.ErrNotExist, syscall.ENOENT, errors.New("code 1"),
		deniedError{1}, deniedError{2}, &deniedError{1}, &deniedError{2}}
	var many []error
	for i := range 100 {
		many = append(many, fmt.Errorf("line %d", i))
	}
	results := []error{fmt.Errorf("only quoted: %v", empty), &fs.PathError{Op: "get", Path: "a", Err: syscall.ENOENT},
		fmt.Errorf("%w or %w", hidden, gone), errors.Join(append(many, empty)...),
		fmt.Errorf("%w and %w", (*hiddenError)(nil), empty), errors.Join(hidden, both)}
	for _, target := range targets {
		results = append(results, target, fmt.Errorf("queue a: %w", target))
	}
	for _, first := range results {
		_, later := repeated(t, first, func() {})
		require.EqualError(t, later.(error), first.Error())
		require.Equal(t, statusOf(first), statusOf(later.(error)))
		for _, target := range append(targets, (*hiddenError)(nil)) {
			require.Equal(t, errors.Is(first, target) && target != (*hiddenError)(nil), errors.Is(later.(error), target), "%#v is %#v", first, target)
		}
	}
}

func TestStoredErrorKeepsTheTypesThatGobReproduces(t *testing.T) {
	again, loss := Stored(codeError("gone"))
	require.Zero(t, loss)
	require.Equal(t, codeError("gone"), again)

	for _, err := range []error{&missingError{"a"}, fmt.Errorf("no: %w", &missingError{"a"})} {
		again, loss = Stored(err)
		require.Zero(t, loss)
		found, _ := errors.AsType[*missingError](again.(error))
		require.Equal(t, &missingError{"a"}, found)
	}

	_, loss = Stored(fmt.Errorf("no: %w", &hiddenError{1}))
	require.Equal(t, reflect.TypeFor[*hiddenError](), loss.Type)
	require.True(t, loss.OnlyType)
}

func TestErrorOfAnUnknownTypeStaysARefusal(t *testing.T) {
	for _, first := range []error{&missingError{"a"}, codeError("gone")} {
		_, later := repeated(t, first, func() { forgetType(first) })
		require.EqualError(t, later.(error), first.Error())
		require.ErrorIs(t, later.(error), first)
	}
}

// After a restart, no command may have returned the error's type yet.
func TestErrorsOfAnUnknownTypeAreToldApartByTheirFields(t *testing.T) {
	for _, pair := range [][2]error{{deniedError{1}, deniedError{2}}, {&deniedError{1}, &deniedError{2}}} {
		first, other := pair[0], pair[1]
		stored, _ := resultOf(fmt.Errorf("no: %w", first))
		forgetType(first)
		later := decodeError(string(stored.encoding()[1:]))
		require.NotErrorIs(t, later, other)
		require.ErrorIs(t, later, first)
	}
}

// These formats never change. Release 15 has stored errors without the tree.
func TestFormatOfStoredErrors(t *testing.T) {
	notFound, a, b := callerr.NewStatusError(404, "not found"), errors.New("a"), errors.New("b")
	for want, err := range map[string]error{
		"a\nno: a\nb\nb; error tree bHdP8YR__g8 aBLDlM5VJEY -mWOtAdnxQc -mWOtAdnxQc Fc9Dr0k5N9s dvAR-3JAdgU -mWOtAdnxQc R2SOtAdmxQc " +
			"R2SOtAdmxQc": errors.Join(errors.Join(errors.Join(a), fmt.Errorf("no: %w", errors.Join(a, b))), b),
		"no":                                  errors.New("no"),
		"not found; service.Error status 404": notFound,
		"order 7: not found; error tree EzDqjC99-9w ehdXiZN2PUc; service.Error status 404": fmt.Errorf("order 7: %w", notFound),
	} {
		require.Equal(t, "\x09"+want, string(encodeError(err, nil).encoded))
	}
	old := decodeError("order 7: not found; service.Error status 404")
	require.EqualError(t, old, "order 7: not found")
	require.Equal(t, 404, statusOf(old))
}

func TestARetryGetsTheStatusOfItsError(t *testing.T) {
	notFound := callerr.NewStatusError(404, "not found")
	l := newSessionLog(t, &tape{result: func(string) any { return fmt.Errorf("order 7: %w", notFound) }})
	l.apply(begin(1), call(1, 1, "a"))
	for i := range maxResultBytes/liveBytes + 1 {
		l.apply(keyed(fmt.Sprint(i), "a"))
	}
	outcomes := l.apply(keyed("0", "a")) // later results have taken its place in memory
	l.reload()
	for _, got := range append(outcomes, l.apply(keyed("1", "a"), call(1, 1, "a"))...) {
		err := got.value.(error)
		require.EqualError(t, err, "order 7: not found")
		require.ErrorIs(t, err, notFound)
		require.Equal(t, 404, statusOf(err))
	}
}

// rowError prints the error that it wraps at each call, as most wrappers do.
type rowError struct {
	Row   int
	Cause error
}

func (e *rowError) Error() string { return fmt.Sprint("row ", e.Row, ": ") + e.Cause.Error() }
func (e *rowError) Unwrap() error { return e.Cause }

var errFirstRow = errors.New("the file has no heading")

// refusedRows returns what a command gets that adds an error for each row in a loop.
func refusedRows(rows int, add func(all error, row int) error) error {
	all := errFirstRow
	for row := range rows {
		all = add(all, row)
	}
	return all
}

func appendRow(all error, row int) error {
	return errors.Join(all, fmt.Errorf("row %d: the quantity must be positive", row))
}
func prependRow(all error, row int) error {
	return errors.Join(fmt.Errorf("row %d: the quantity must be positive", row), all)
}
func wrapInRow(all error, row int) error { return &rowError{row, all} }

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestErrorsJoinedInALoopCostAboutAsMuchAsPrinting(t *testing.T) {
	slow.Test(t)
	for _, add := range []func(error, int) error{appendRow, prependRow} {
		first := refusedRows(1000, add)
		var text string
		var again any
		var loss Loss

		printing := allocatedBy(func() { text = first.Error() })
		storing := allocatedBy(func() { again, loss = Stored(first) })

		require.Less(t, storing, 4*printing)
		require.Zero(t, loss)
		require.EqualError(t, again.(error), text)
		require.ErrorIs(t, again.(error), errFirstRow)
	}
}

func TestErrorBeyondTheBudgetIsLostAndNeverCut(t *testing.T) {
	slow.Test(t)
	for _, first := range []error{refusedRows(2000, appendRow), refusedRows(2000, prependRow), refusedRows(1000, wrapInRow)} {
		var loss Loss
		printing := allocatedBy(func() { _ = first.Error() })
		storing := allocatedBy(func() { _, loss = Stored(first) })
		require.Less(t, storing, printing+3*maxTreeWork)
		require.Contains(t, loss.Reason, "would be lost")

		soon, afterRestart := repeated(t, first, func() {})
		require.True(t, soon == any(first))
		require.True(t, afterRestart == any(ErrNoResult))
	}
}

func FuzzStoredError(f *testing.F) {
	wrapsNoResult := string(encodeError(fmt.Errorf("no: %w", ErrNoResult), nil).encoded[1:])
	for _, text := range []string{"", "no", statusMark, "no" + statusMark + "404", statusMark + "0", statusMark + "200",
		treeMark, treeMark + " ?", wrapsNoResult, string(encodeError(fmt.Errorf("%w", codeError("a")), nil).encoded[1:])} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Error(t, decodeError(text))
		for _, err := range []error{errors.New(text), callerr.NewStatusError(410, text), codeError("a" + text)} {
			stored := decodeError(string(encodeError(err, nil).encoded[1:]))
			require.EqualError(t, stored, err.Error())
			require.Equal(t, statusOf(err), statusOf(stored))
			require.ErrorIs(t, stored, err)
			require.Equal(t, errorID(err) == errorID(ErrNoResult), errors.Is(stored, ErrNoResult))
		}
	})
}
