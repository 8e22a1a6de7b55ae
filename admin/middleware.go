package admin

import (
	"net/http"
	"reflect"
)

// This file adapts a streamed response to middleware that has wrapped the ResponseWriter.

// canSendLength reports whether a response may announce its length. An encoded body has another length, and a length would
// keep the server from sending trailers. As with [http.ServeContent], other middleware that changes the body must remove the
// header.
func canSendLength(w http.ResponseWriter) bool {
	return w.Header().Get("Content-Encoding") == "" && w.Header().Get("Trailer") == ""
}

// innerWriter returns the ResponseWriter that w wraps, or nil. Handwritten middleware usually embeds that writer, and lacks
// the method Unwrap that an [http.ResponseController] needs.
func innerWriter(w http.ResponseWriter) http.ResponseWriter {
	if outer, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return outer.Unwrap()
	}
	outer := reflect.Indirect(reflect.ValueOf(w))
	if outer.Kind() != reflect.Struct {
		return nil
	}
	field, ok := outer.Type().FieldByName("ResponseWriter")
	if !ok {
		return nil
	}
	value, err := outer.FieldByIndexErr(field.Index)
	if err != nil {
		return nil
	}
	inner, _ := reflect.TypeAssert[http.ResponseWriter](value)
	return inner
}
