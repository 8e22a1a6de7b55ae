package service

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// postForm passes a form to a route behind a Server.
func postForm(t *testing.T, limit int64, body io.Reader, route http.HandlerFunc) {
	r := httptest.NewRequest("POST", "/", body)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	behindServer(t, Config{RequestBodyLimit: limit}, route).ServeHTTP(httptest.NewRecorder(), r)
}

// In HTTP/2, net/http does not end the context of a request whose body has timed out.
func TestNoCommandCanFollowAFormThatWasNotRead(t *testing.T) {
	for _, limit := range []int64{0, -1} {
		for _, end := range []error{io.EOF, os.ErrDeadlineExceeded, io.ErrUnexpectedEOF} {
			var value string
			var ended error
			postForm(t, limit, io.MultiReader(strings.NewReader("a=1"), iotest.ErrReader(end)), func(_ http.ResponseWriter, r *http.Request) {
				value, ended = r.FormValue("a"), r.Context().Err()
			})
			if end == io.EOF {
				require.Equal(t, "1", value)
				require.NoError(t, ended)
			} else {
				require.Error(t, ended, "the limit is %d, and the body ends with: %v", limit, end)
			}
		}
	}
}

func TestALongFormIsReadIfBodiesHaveNoLimit(t *testing.T) {
	const size = 10 << 20 // the limit of Request.ParseForm
	var got int
	postForm(t, -1, strings.NewReader("a="+strings.Repeat("x", size)), func(_ http.ResponseWriter, r *http.Request) {
		got = len(r.FormValue("a"))
	})
	require.Equal(t, size, got)
}

func TestReadingAClosedBodyDoesNotEndTheRequest(t *testing.T) {
	overPipes(t, func(t *testing.T, serve func(Config, http.HandlerFunc) *http.Client) {
		c := serve(Config{}, func(w http.ResponseWriter, r *http.Request) {
			_ = r.Body.Close()
			_ = r.FormValue("a")
			Reply(w, 0, r.Context().Err())
		})
		require.Equal(t, 200, statusOf(c.PostForm("http://n1/", map[string][]string{"a": {"1"}})))
	})
}

// A route sees the error of any other body itself. It may have set a deadline, to store what has arrived by then.
func TestOnlyAFormThatBreaksOffEndsTheRequest(t *testing.T) {
	for contentType, ends := range map[string]bool{
		"Application/X-WWW-Form-Urlencoded; charset=utf-8": true,
		"multipart/form-data; boundary=x":                  true,
		"application/x-ndjson":                             false,
		"":                                                 false,
	} {
		r := httptest.NewRequest("POST", "/", iotest.ErrReader(os.ErrDeadlineExceeded))
		r.Header.Set("Content-Type", contentType)
		var ended error
		route := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadAll(r.Body)
			ended = r.Context().Err()
		})
		behindServer(t, Config{}, route).ServeHTTP(httptest.NewRecorder(), r)
		require.Equal(t, ends, ended != nil, contentType)
	}
}

func TestUploadThatARouteReadsItselfDoesNotEndTheRequest(t *testing.T) {
	const multipart, encoded = "multipart/form-data; boundary=x", "application/x-www-form-urlencoded"
	readParts := func(r *http.Request) {
		parts, err := r.MultipartReader()
		if err != nil {
			_ = r.ParseForm()
		}
		for err == nil {
			_, err = parts.NextPart()
		}
	}
	for name, c := range map[string]struct {
		contentType string
		read        func(*http.Request)
		ends        bool
	}{
		"MultipartReader":                 {multipart, readParts, false},
		"FormValue":                       {multipart, func(r *http.Request) { r.FormValue("a") }, true},
		"FormValue of a copy":             {multipart, func(r *http.Request) { r.WithContext(r.Context()).FormValue("a") }, true},
		"ParseForm after MultipartReader": {encoded, readParts, true},
	} {
		body := io.MultiReader(strings.NewReader("--x\r\nContent-Disposition: form-data; name=a\r\n\r\n1"),
			iotest.ErrReader(os.ErrDeadlineExceeded))
		r := httptest.NewRequest("POST", "/", body)
		r.Header.Set("Content-Type", c.contentType)
		var ended error
		route := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			c.read(r)
			ended = r.Context().Err()
		})
		behindServer(t, Config{}, route).ServeHTTP(httptest.NewRecorder(), r)
		require.Equal(t, c.ends, ended != nil, name)
	}
}
