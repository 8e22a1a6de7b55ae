package manual

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/service"
)

var update = flag.Bool("update", false, "write the generated tables into the manual")

// requireTable requires that the page has the table between the lines <!-- generated:NAME --> and <!-- /generated -->.
// With -update, it writes the table there.
func requireTable(t *testing.T, page, name, table string) {
	t.Helper()
	page = "../../docs/" + page
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	begin, end := "<!-- generated:"+name+" -->\n", "<!-- /generated -->"
	before, rest, _ := strings.Cut(string(text), begin)
	shown, after, found := strings.Cut(rest, end)
	require.True(t, found, "%s has no place for the table %s", page, name)
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(before+begin+table+end+after), 0o644))
		return
	}
	require.Equal(t, table, shown, "%s is outdated: go -C test test ./manual -update", page)
}

var (
	// code matches the flags, variables and parameters in a help text.
	code = regexp.MustCompile(`--[a-z-]+|\$[A-Z_]+|[a-z-]+=[\w=:]+`)
	// docLink matches a link of a Go comment.
	docLink = regexp.MustCompile(`\[([\w.]+)\]((?:\.[A-Z]\w+)?)`)
)

// cell turns a help text or a comment into a sentence in Markdown.
func cell(text string) string {
	text = code.ReplaceAllString(strings.Join(strings.Fields(text), " "), "`$0`")
	text = docLink.ReplaceAllString(text, "`$1$2`")
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

func TestTableOfFlags(t *testing.T) {
	var set flag.FlagSet
	service.Flags(&set, service.Config{Name: "queue"})
	table := "| flag | meaning |\n|---|---|\n"
	set.VisitAll(func(f *flag.Flag) {
		value, usage := flag.UnquoteUsage(f)
		usage, _, _ = strings.Cut(usage, " [$") // the page explains the variables once
		if !strings.Contains(f.Usage, "`") {
			value = "" // a switch
		}
		if f.DefValue != "" {
			usage += " (default " + f.DefValue + ")"
		}
		table += fmt.Sprintf("| `%s` | %s |\n", strings.TrimSpace("--"+f.Name+" "+strings.ToUpper(value)), cell(usage))
	})
	requireTable(t, "reference/FLAGS.md", "flags", table)
}
