package apply

import (
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Loss says why a retry may not get the result of a command. The zero value means that the result is stored.
type Loss struct {
	// Type is the type of the result, or of the error within it that can't be stored.
	Type reflect.Type
	// Reason says what a retry would get, and how to avoid that.
	Reason string
	// OnlyType is true if the result is an error that [errors.Is] still matches, but whose type [errors.As] no longer finds.
	OnlyType bool
}

const storableAdvice = "Return a number, a string, a []byte, or a value that encoding/gob reproduces: export its fields, " +
	"use nil for an empty slice, return no nil pointer, and register the types in its interface fields"

func lossOfValue(t *resultType, was fingerprint) Loss {
	reason := "would be lost, because it can't be stored exactly. " + storableAdvice
	switch {
	case was.huge:
		reason = "would be lost, because it is too large. Return less, and read the rest with a query"
	case !t.ownsID:
		reason = "would be lost, because another type has the same name and fields. Rename one of them"
	}
	return Loss{Type: t.typ, Reason: reason}
}

// lossOfTree returns the loss of an error that exceeds maxTreeWork.
func lossOfTree(err error) Loss {
	return Loss{Type: reflect.TypeOf(err), Reason: "would be lost, because the errors in it are too large, or nested too deeply. " +
		"Collect them in a slice, and call errors.Join once"}
}

// lossOfError returns the loss of an error of which only the id is stored.
func lossOfError(err error) Loss {
	const advice = ", because encoding/gob does not reproduce that type. Export its fields, and wrap other errors with fmt.Errorf"
	if _, ok := err.(interface{ Is(error) bool }); ok {
		return Loss{Type: reflect.TypeOf(err), Reason: "would lose its method Is, so errors.Is could fail" + advice}
	}
	return Loss{Type: reflect.TypeOf(err), Reason: "would lose its type, so errors.As would fail" + advice, OnlyType: true}
}

// String implements [fmt.Stringer].
func (l Loss) String() string { return fmt.Sprintf("the %v %s", l.Type, l.Reason) }

// Stored returns what a retry gets for a command's result once the member has only the stored form, and what that lacks.
func Stored(value any) (again any, loss Loss) {
	r, loss := resultOf(value)
	r = encodedResult(r.encoding())
	again, _ = r.value() // the loss says why there is no value
	return again, loss
}

// keepResult stores a command's result in the table of sessions and keys, and reports the first loss of each type.
func (a *Applier) keepResult(c *message.Session, at raft.LogID, value any) {
	if a.sessions.appliedBasic(c, at, value) {
		return
	}
	r, loss := resultOf(value)
	if loss.Type != nil && a.Loses != nil && !resultTypeOf(loss.Type).reported.Swap(true) {
		a.Loses(loss)
	}
	a.sessions.applied(c, at, r)
}
