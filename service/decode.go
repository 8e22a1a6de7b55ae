package service

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"
)

var errMalformed = errors.New("the request's body is malformed")

// Decode reads a request's body, which must be one JSON value, into value. Call it before any command. [Reply] answers
// its error with 400 and says that nothing has changed, also if the error comes from a type's own UnmarshalJSON or
// UnmarshalText. A body that is too long gets 413.
//
// The body must be UTF-8, and may begin with a byte order mark. Fields that value lacks are ignored.
func Decode[T any](r *http.Request, value *T) error {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		err = checkUTF8(text)
	}
	if err == nil {
		err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), value)
	}
	if err == nil || errors.As(err, new(*http.MaxBytesError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errMalformed, err)
}

// checkUTF8 is needed because encoding/json silently replaces the letters of another encoding with U+FFFD.
func checkUTF8(text []byte) error {
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		// No JSON has a zero byte, but most text in UTF-16 does.
		if r == 0 || (r == utf8.RuneError && size == 1) {
			return fmt.Errorf("it has the byte %#02x at offset %d; send the text as UTF-8", text[at], at)
		}
		at += size
	}
	return nil
}
