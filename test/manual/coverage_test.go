package manual

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

func TestEveryOptionIsListed(t *testing.T) {
	page, err := os.ReadFile("../../docs/library/OPTIONS.md")
	require.NoError(t, err)
	for field := range reflect.TypeFor[node.Options]().Fields() {
		listed := regexp.MustCompile("`" + field.Name + "`").Match(page)
		assert.True(t, listed || !field.IsExported(), "docs/library/OPTIONS.md lacks the option %s", field.Name)
	}
}

func TestEveryOrdinaryCallIsNamed(t *testing.T) {
	leftToGoDoc := map[string]bool{"BackupDiverged": true, "StateMachine": true, "Tuning": true}
	pages, err := filepath.Glob("../../docs/library/*.md")
	require.NoError(t, err)
	var text []byte
	for _, page := range pages {
		b, err := os.ReadFile(page)
		require.NoError(t, err)
		text = append(text, b...)
	}
	for method := range reflect.TypeFor[*node.Node]().Methods() {
		named := regexp.MustCompile(`\b(Node|n)\.` + method.Name + `\b`).Match(text)
		assert.True(t, named || leftToGoDoc[method.Name], "no page in docs/library names Node.%s", method.Name)
	}
}

// A program whose admin.WithAuthorize lists routes takes them from this page, and package placement ignores some refusals.
func TestEveryRouteOfPlacementIsListed(t *testing.T) {
	page, err := os.ReadFile("../../docs/cluster/HOSTS.md")
	require.NoError(t, err)
	source, err := os.ReadFile("../../admin/placement.go")
	require.NoError(t, err)
	routes := regexp.MustCompile(`"((?:GET|POST) /[^"]*)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, routes)
	for _, route := range routes {
		listed := strings.Contains(string(page), "`"+route[1]+"`")
		assert.True(t, listed, "docs/cluster/HOSTS.md lacks the route %s", route[1])
	}
}
