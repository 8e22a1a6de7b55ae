package callerr

import "reflect"

// RefusalIn returns the error with which a plain state machine has refused a command, or nil if the command's result is a success.
// The zero value of an error type, such as a nil pointer or the code 0, is a success. A struct is always a refusal, because many
// error types have no fields.
func RefusalIn(result any) error {
	err, ok := result.(error)
	if v := reflect.ValueOf(err); !ok || (v.Kind() != reflect.Struct && v.IsZero()) {
		return nil
	}
	return err
}
