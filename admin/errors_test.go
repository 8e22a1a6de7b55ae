package admin

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// A bootstrap also times out beside a copy of a group, and a member that stays out of its group never catches up. All machines
// run then, and only the error's text says what to do.
func TestAdviceAfterTimeoutRefersToTheError(t *testing.T) {
	for _, cause := range []error{errNoBootstrap, raft.ErrCatchUp} {
		w := httptest.NewRecorder()

		fail(w, cause)

		require.Contains(t, w.Body.String(), `"next": "do what the error says`)
	}
}

// Programs depend on the codes, and the manual's table is the record of them.
func TestManualListsEveryCode(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/ADMIN_API.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## Error codes")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (\\d+) ").FindAllStringSubmatch(section, -1) {
		listed = append(listed, row[1]+" "+row[2])
	}
	sent := map[string]bool{codeManaged + " 409": true, adminjson.CodeStarting + " 503": true, adminjson.CodeUnreachable + " 503": true}
	for _, a := range advice {
		w := httptest.NewRecorder()
		fail(w, a.cause)
		var f adminjson.Failure
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &f))
		require.Equal(t, a.code, f.Code)
		sent[fmt.Sprint(f.Code, " ", w.Code)] = true
	}
	for status, code := range codeOfStatus {
		sent[fmt.Sprint(code, " ", status)] = true
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(sent)), listed)
}
