package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAMalformedBodyChangesNothing(t *testing.T) {
	mux := http.NewServeMux()
	routes(nil, mux) // No such request reaches the member.
	for _, body := range []string{"", "{", "{} x", `{"added": "2024-01-01"}`, `{"added": 1}`} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest("POST", "/devices", strings.NewReader(body)))
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), `"changed":"no"`) {
			t.Errorf("%q gets %d %s", body, w.Code, w.Body)
		}
	}
}
