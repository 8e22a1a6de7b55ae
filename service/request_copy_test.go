package service

import (
	"bytes"
	"compress/gzip"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// behindServer returns the handler of a [Server] with one route.
func behindServer(t *testing.T, c Config, route http.Handler) http.Handler {
	s := &Server{streams: t.Context(), config: c}
	s.config.Node.Logger = quiet
	s.routes.Store(&route)
	return s.handler()
}

// postWithKey sends a request through an http.Server, and returns the status once the handler has ended.
func postWithKey(t *testing.T, h http.Handler, header http.Header, body io.Reader) int {
	server := httptest.NewServer(h)
	defer server.Close()
	r, err := http.NewRequest("POST", server.URL, body)
	require.NoError(t, err)
	r.Header = header
	r.Header.Set("Idempotency-Key", "k")
	response, err := server.Client().Do(r)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	return response.StatusCode
}

func TestUploadsLeaveNoTemporaryFiles(t *testing.T) {
	var upload *multipart.FileHeader
	route := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if assert.NoError(t, r.ParseMultipartForm(1)) {
			upload = r.MultipartForm.File["photo"][0]
		}
	})
	for name, h := range map[string]http.Handler{
		"Server": behindServer(t, Config{}, route), "ByRequest": ByRequest(route), "both": behindServer(t, Config{}, ByRequest(route)),
	} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, err := form.CreateFormFile("photo", "a.jpg")
		require.NoError(t, err)
		_, _ = io.WriteString(file, "too large for the memory")
		require.NoError(t, form.Close())

		require.Equal(t, http.StatusOK, postWithKey(t, h, http.Header{"Content-Type": {form.FormDataContentType()}}, &body), name)
		_, err = upload.Open()
		require.Error(t, err, name)
	}
}

// decompressing is middleware for compressed requests that removes the given headers.
func decompressing(t *testing.T, next http.Handler, removed ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := gzip.NewReader(r.Body)
		assert.NoError(t, err)
		r.Body = body
		for _, name := range removed {
			r.Header.Del(name)
		}
		next.ServeHTTP(w, r)
	})
}

func postCompressed(t *testing.T, h http.Handler, text string) int {
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	_, _ = io.WriteString(w, text)
	require.NoError(t, w.Close())
	return postWithKey(t, h, http.Header{"Content-Encoding": {"gzip"}}, &body)
}

func TestByRequestHashesABodyThatIsShorterThanItsCompressedForm(t *testing.T) {
	route := ByRequest(func(w http.ResponseWriter, r *http.Request) {
		hashed, ok := r.Context().Value(hashedRequestKey{}).(*hashedRequest)
		if !ok || !bytes.Equal(hashed.hash, hashRequest(r, []byte("tea"))) {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	})
	for name, h := range map[string]http.Handler{
		"headers stay":                 decompressing(t, route),
		"headers are removed":          decompressing(t, route, "Content-Encoding", "Content-Length"),
		"a Server has seen the header": behindServer(t, Config{}, decompressing(t, route, "Content-Encoding")),
	} {
		require.Equal(t, http.StatusOK, postCompressed(t, h, "tea"), name)
	}
}

func TestByRequestLimitsADecompressedBody(t *testing.T) {
	h := decompressing(t, ByRequest(func(http.ResponseWriter, *http.Request) {}))
	limited := behindServer(t, Config{RequestBodyLimit: 1000}, h)
	require.Equal(t, http.StatusOK, postCompressed(t, limited, strings.Repeat("x", 1000)))
	require.Equal(t, http.StatusRequestEntityTooLarge, postCompressed(t, limited, strings.Repeat("x", 1001)))
	require.Equal(t, http.StatusOK, postCompressed(t, behindServer(t, Config{RequestBodyLimit: -1}, h), strings.Repeat("x", 1001)))
}
