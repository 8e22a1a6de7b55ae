package routecalls

import (
	"errors"
	"runtime"
	"sync"
	"weak"

	"github.com/jraft-go/jraft/raft"
)

// links maps a weak.Pointer[raft.Error] to a weak.Pointer[Request]. An entry lasts as long as its error.
//
// The error itself can't hold the link, because programs compare its fields, and the result of its method Unwrap.
// The pointer to the Request is weak, because a Request may refer to the error.
var links sync.Map

// Link returns an error that equals err, and for which [RequestOfError] returns r. service.Status never sees the request, and
// neither does service.Reply behind some middleware. Link skips all errors but a *raft.Error that has changed nothing.
func (r *Request) Link(err error) error {
	refusal, ok := err.(*raft.Error)
	if r == nil || !ok || refusal.Outcome != raft.NotAppended {
		return err
	}
	// Link a copy of the error, because concurrent calls may share the original.
	linked := new(*refusal)
	key := weak.Make(linked)
	links.Store(key, weak.Make(r))
	runtime.AddCleanup(linked, func(key weak.Pointer[raft.Error]) { links.Delete(key) }, key)
	return linked
}

// RequestOfError returns the Request to which the *raft.Error in err is linked, or nil.
func RequestOfError(err error) *Request {
	refusal, _ := errors.AsType[*raft.Error](err)
	if request, ok := links.Load(weak.Make(refusal)); ok {
		return request.(weak.Pointer[Request]).Value()
	}
	return nil
}
