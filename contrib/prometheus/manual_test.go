package prometheus_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/METRICS.md")

// description matches the text of a prometheus.Desc, which has no other way to read it.
var description = regexp.MustCompile(`fqName: "(\w+)", help: (".*?"), .*variableLabels: \{(.*)\}\}$`)

// tableRows returns a row of Markdown for each metric that the collector describes, by name.
func tableRows(t *testing.T, c prometheus.Collector) map[string]string {
	descs := make(chan *prometheus.Desc)
	go func() {
		c.Describe(descs)
		close(descs)
	}()
	rows := map[string]string{}
	for desc := range descs {
		m := description.FindStringSubmatch(desc.String())
		require.NotNil(t, m, desc.String())
		help, err := strconv.Unquote(m[2])
		require.NoError(t, err)
		labels := regexp.MustCompile(`\w+`).ReplaceAllString(strings.ReplaceAll(m[3], ",", ", "), "`$0`")
		rows[m[1]] = fmt.Sprintf("| `%s` | %s | %s |\n", m[1], labels, help)
	}
	return rows
}

// The tables in the manual are generated from the collectors.
func TestTablesOfTheManual(t *testing.T) {
	const page = "../../docs/reference/METRICS.md"
	text, err := os.ReadFile(page)
	if os.IsNotExist(err) {
		t.Skip("the manual is not part of this module")
	}
	require.NoError(t, err)

	tables := map[string]map[string]string{}
	synctest.Test(t, func(t *testing.T) {
		tables["member"] = tableRows(t, raftprom.NewCollector(start(t, prometheus.NewRegistry(), "g", "n1")[0]))
		o := node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: transport.NewNetwork(1).Transport("n1:1"),
			Logger: slog.New(slog.DiscardHandler)}
		c, err := cluster.Start(t.Context(), o, typed.New[struct{ Count int }](),
			cluster.Options{Seeds: []string{"n1:1"}, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		t.Cleanup(func() { c.Stop(context.Background()); o.Transport.Close() })
		tables["host"] = tableRows(t, raftprom.NewHostCollector(c.Host()))
		tables["cluster"] = tableRows(t, raftprom.NewClusterCollector(c))
	})
	maps.DeleteFunc(tables["host"], func(name, _ string) bool { return tables["member"][name] != "" })

	want := string(text)
	for name, rows := range tables {
		begin, end := "<!-- generated:"+name+" -->\n", "<!-- /generated -->"
		before, rest, _ := strings.Cut(want, begin)
		_, after, found := strings.Cut(rest, end)
		require.True(t, found, "%s has no place for the table %s", page, name)
		want = before + begin + "| metric | labels | meaning |\n|---|---|---|\n" +
			strings.Join(slices.Sorted(maps.Values(rows)), "") + end + after
	}
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(want), 0o644))
		return
	}
	require.Equal(t, want, string(text), "%s is outdated: go -C contrib/prometheus test . -run Manual -update", page)
}
