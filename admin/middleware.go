package admin

import (
	"net/http"
	"path"
	"reflect"
)

// This file adapts a streamed response to middleware that has wrapped the ResponseWriter.

// canSendLength reports whether a response may announce its length. It may not behind a writer of the program's own, which may
// compress, encrypt or sign the body, and leave the header as it is. A length would also keep the server from sending trailers.
func canSendLength(w http.ResponseWriter) bool {
	if w.Header().Get("Content-Encoding") != "" || w.Header().Get("Trailer") != "" {
		return false
	}
	module := path.Dir(reflect.TypeFor[handler]().PkgPath())
	switch typeName(w) {
	// The other writers of net/http, those of TimeoutHandler and httptest, pass their body on to a writer that may change it.
	// The writer for HTTP/2 has the first name in Go 1.26, and the second in Go 1.27.
	case "net/http.response", "net/http.http2responseWriter", "net/http.http2ResponseWriter":
		return true
	// The process that has relayed the request checks its own writer.
	case module + "/internal/operate/relay.openRequest":
		return true
	case module + "/service.response":
		return canSendLength(innerWriter(w))
	}
	return false
}

// typeName returns the package path and the name of the type of w, or of the type to which w points.
func typeName(w http.ResponseWriter) string {
	t := reflect.TypeOf(w)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() + "." + t.Name()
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
