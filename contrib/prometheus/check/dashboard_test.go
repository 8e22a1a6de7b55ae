package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

type dashboard struct {
	Templating struct {
		List []struct{ Name, Type, AllValue string }
	}
	Panels []struct {
		Title, Type string
		Targets     []struct{ Expr, LegendFormat string }
	}
}

func readDashboard(t *testing.T) (d dashboard) {
	text, err := os.ReadFile("../dashboard.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &d))
	require.NotEmpty(t, d.Panels)
	return d
}

// expand fills in the dashboard's variables. Those that are not chosen have the value "All".
func expand(expression string, chosen map[string]string) string {
	return os.Expand(expression, func(name string) string {
		if name == "__rate_interval" {
			return "5m"
		}
		return cmp.Or(chosen[name], ".*")
	})
}

// serviceLabels tell two services apart, as in the alerts.
var serviceLabels = []string{"cluster", "namespace", "job", "raft_cluster"}

// optionalNames are the metrics that a group of plain state machines lacks. The collectors' own tests show that they exist.
var optionalNames = strings.Fields(`jraft_command_calls_total jraft_command_refusals_total jraft_command_panics_total
	jraft_command_seconds_total jraft_query_calls_total jraft_query_refusals_total jraft_query_panics_total
	jraft_query_seconds_total jraft_cluster_healthy jraft_cluster_directory_quorum jraft_cluster_spare_voters
	jraft_cluster_finding jraft_cluster_groups jraft_cluster_processes jraft_cluster_moves
	jraft_archive_since_timestamp_seconds jraft_state_bytes jraft_state_cache_hits_total jraft_state_cache_misses_total`)

// twoServices returns a history in which two services differ only in one label. Each has a rising series of every
// metric in the expression, which ends at 1.
func twoServices(expression, label string) *history {
	h := newHistory()
	h.last = time.Unix(0, 0).Add(length)
	for _, name := range regexp.MustCompile(`jraft_\w+`).FindAllString(expression, -1) {
		for _, service := range []string{"staging", "production"} {
			for _, bound := range []string{"1", "+Inf"} {
				if bound != "1" && !strings.HasSuffix(name, "_bucket") {
					continue
				}
				s := &series{labels: labels.FromStrings("__name__", name, label, service, "le", bound)}
				for at := time.Duration(0); at <= length; at += pause {
					s.samples = append(s.samples, sample{at.Milliseconds(), float64(at) / float64(length)})
				}
				h.series[model.Fingerprint(s.labels.Hash())] = s
			}
		}
	}
	return h
}

func TestDashboardTellsServicesApart(t *testing.T) {
	d := readDashboard(t)
	variables := map[string]string{}
	for _, v := range d.Templating.List {
		variables[v.Name] = v.AllValue
	}
	for _, label := range serviceLabels {
		require.Equal(t, ".*", variables[label], `"All" must also select the series without the label %s`, label)
		for _, p := range d.Panels {
			require.Equal(t, p.Type == "row", len(p.Targets) == 0, p.Title)
			for _, target := range p.Targets {
				h, where := twoServices(target.Expr, label), fmt.Sprint(p.Title, " by ", label)
				require.Len(t, h.query(t, expand(target.Expr, nil), h.last), 2, where)
				require.Len(t, h.query(t, expand(target.Expr, map[string]string{label: "staging"}), h.last), 1, where)
				require.Contains(t, target.LegendFormat, "{{"+label+"}}", where)
			}
		}
	}
}
