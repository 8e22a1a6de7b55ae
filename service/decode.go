package service

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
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
// The body must be UTF-8, and may begin with a byte order mark. Decode follows the rules of [json.Unmarshal], so names match in any
// letter case. But it refuses a field that value lacks or that comes twice, and text with half a character.
// A type's own UnmarshalJSON decides by itself on unknown fields.
//
// To accept all that, as from a webhook, call json.NewDecoder(r.Body).Decode instead.
func Decode[T any](r *http.Request, value *T) error {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		err = unmarshalAll(bytes.TrimPrefix(text, []byte("\ufeff")), value)
	}
	if err == nil || errors.As(err, new(*http.MaxBytesError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errMalformed, err)
}

var dropNothing = jsonv2.JoinOptions(json.DefaultOptionsV1(),
	jsonv2.RejectUnknownMembers(true), jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false))

func unmarshalAll[T any](text []byte, value *T) error {
	err := jsonv2.Unmarshal(text, value, dropNothing)
	if !errors.As(err, new(*json.SyntaxError)) {
		return err
	}
	// Only the errors of version 2 name the field. They can't be the default, because that option also refuses struct tags
	// that json.Unmarshal accepts.
	again := jsonv2.Unmarshal(text, new(T), dropNothing, json.ReportErrorsWithLegacySemantics(false))
	if named, ok := errors.AsType[*jsontext.SyntacticError](again); ok {
		err = named
	} else if errors.Is(again, jsonv2.ErrUnknownName) {
		err = again
	}
	// No JSON has a zero byte, but most text in UTF-16 does.
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return fmt.Errorf("%w; send the text as UTF-8", err)
	}
	return err
}
