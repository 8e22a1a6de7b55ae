package admin

import (
	"net/http"
	"path"
	"reflect"
	"strings"
)

// This file adapts a streamed response to middleware that has wrapped the ResponseWriter.

// mayCompress reports whether middleware may compress the response. Such a response must have no Content-Length, because
// not every middleware removes that header. Some middleware sets Content-Encoding only at the first write, when it is too
// late to take the length back.
func mayCompress(w http.ResponseWriter, r *http.Request) bool {
	if w.Header().Get("Content-Encoding") != "" {
		return true
	}
	accepted := r.Header.Get("Accept-Encoding")
	return accepted != "" && accepted != "identity" && !isServersWriter(w)
}

// isServersWriter reports whether w comes straight from an http.Server or a service.Server, neither of which changes a body.
func isServersWriter(w http.ResponseWriter) bool {
	t := reflect.TypeOf(w)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	module := path.Dir(reflect.TypeFor[handler]().PkgPath())
	return strings.HasPrefix(t.PkgPath(), "net/http") || t.PkgPath() == module+"/service"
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
