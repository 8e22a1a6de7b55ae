package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// net/http writes an upload of more than 32 MiB to a file, which it does not remove behind http.TimeoutHandler.
func TestLargeUploadLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	body := io.MultiReader(strings.NewReader("--b\r\nContent-Disposition: form-data; name=\"set\"; filename=\"f\"\r\n\r\n"),
		bytes.NewReader(make([]byte, 33<<20)), strings.NewReader("\r\n--b--\r\n"))
	r, w := httptest.NewRequest(http.MethodPost, "/settings", body), httptest.NewRecorder()
	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")

	routes(nil, nil).ServeHTTP(w, r)

	require.Equal(t, http.StatusBadRequest, w.Code)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
