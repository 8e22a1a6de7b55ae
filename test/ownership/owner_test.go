package ownership

import (
	"context"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// These values replace each string and each large enough number.
const (
	junkText   = "overwritten"
	junkNumber = 0x0badbeef
)

// owner is a caller that uses all its rights. Its methods may be called concurrently.
type owner struct {
	mu sync.Mutex
	// met has the name of each call and callback whose memory was overwritten.
	met map[string]bool
	// shared maps each name that has handed out overwritten memory to the field in which it did.
	shared map[string]string
}

// take overwrites all that the named call or callback has handed out, or was given. Pass slices and maps, or pointers to them.
func (o *owner) take(name string, values ...any) {
	// The lock keeps the test from crashing on a map that two goroutines wrongly share.
	o.mu.Lock()
	defer o.mu.Unlock()
	o.met[name] = true
	for _, v := range values {
		walk(reflect.ValueOf(v), "", func(leaf reflect.Value, where string) {
			if isJunk(leaf) {
				o.shared[name] = where
			}
		})
		walk(reflect.ValueOf(v), "", overwrite)
	}
}

// walk calls visit for all that a caller can reach from v, and for the parts of a value before that value. It leaves out
// raft.Entry.Data, which is shared.
func walk(v reflect.Value, where string, visit func(reflect.Value, string)) {
	switch v.Kind() {
	case reflect.Invalid:
		return
	case reflect.Interface:
		// Other interfaces hold the program's own values, or errors without exported fields.
		if err, ok := v.Interface().(*raft.Error); ok {
			walk(reflect.ValueOf(err), where, visit)
		}
	case reflect.Pointer:
		walk(v.Elem(), where, visit)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && (v.Type() != reflect.TypeFor[raft.Entry]() || field.Name != "Data") {
				walk(value, field.Name, visit)
			}
		}
	case reflect.Slice:
		for _, element := range v.Seq2() {
			walk(element, where, visit)
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			walk(key, where, visit)
			walk(element, where, visit)
		}
	}
	visit(v, where)
}

func overwrite(v reflect.Value, _ string) {
	switch {
	case v.Kind() == reflect.Map && !v.IsNil():
		v.Clear()
		key := reflect.New(v.Type().Key()).Elem()
		overwrite(key, "")
		v.SetMapIndex(key, reflect.Zero(v.Type().Elem()))
	case !v.CanSet():
	case v.Kind() == reflect.String:
		v.SetString(junkText)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(junkNumber)
	case v.CanUint():
		v.SetUint(junkNumber)
	case v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface:
		v.SetZero()
	}
}

func isJunk(v reflect.Value) bool {
	return (v.Kind() == reflect.String && strings.Contains(v.String(), junkText)) ||
		(v.CanInt() && v.Int() == junkNumber) || (v.CanUint() && v.Uint() == junkNumber)
}

// inMinute returns a context for one call.
func inMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// pollInterval is short enough to meet a condition that lasts for a few round trips on a slow link, such as an installation.
const pollInterval = 100 * time.Millisecond

// poll calls f again and again until done is closed.
func poll(t *testing.T, done <-chan struct{}, f func()) {
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for {
			f()
			select {
			case <-time.After(pollInterval):
			case <-done:
				return
			case <-t.Context().Done():
				return
			}
		}
	})
}
