package service

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

var errMalformed = errors.New("the request's body is malformed")

// Decode reads a request's body, which must be one JSON value, into value. Call it before any command. [Reply] answers
// its error with 400 and says that nothing has changed, also if the error comes from a type's own UnmarshalJSON or
// UnmarshalText. A body that is too long gets 413.
func Decode[T any](r *http.Request, value *T) error {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(text, value)
	}
	if err == nil || errors.As(err, new(*http.MaxBytesError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errMalformed, err)
}
