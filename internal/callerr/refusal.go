package callerr

import "reflect"

// RefusalIn returns the error with which a plain state machine has refused a command, or nil if the command's result is a success.
// An error type can also hold no error, as a nil pointer, the code 0, an empty list, or a value without a text. A struct with
// a text is always a refusal, because many error types have no fields.
func RefusalIn(result any) error {
	err, ok := result.(error)
	if !ok || isEmpty(reflect.ValueOf(err)) || !hasText(err) {
		return nil
	}
	return err
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		return false
	}
	return v.IsZero()
}

// hasText returns false also if Error panics, as it does for a struct whose embedded error is nil.
func hasText(err error) (ok bool) {
	defer func() { _ = recover() }()
	return err.Error() != ""
}
