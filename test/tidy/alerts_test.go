package tidy

import (
	"regexp"
	"strings"
	"testing"
)

const alertRules = "contrib/prometheus/alerts.yml"

var (
	runbookURL = regexp.MustCompile(`runbook_url: ` + regexp.QuoteMeta(manualURL) + `(\S+)`)
	// pointer matches a section that only links to another one.
	pointer = regexp.MustCompile(`^See \[[^]]*\]\([^)]*\)\.$`)
)

// section returns the prose between the heading that target names and the next heading.
func (t *tree) section(target string) string {
	file, anchor, _ := strings.Cut(target, "#")
	var text []string
	inside := false
	for _, l := range t.prose(file) {
		if m := heading.FindStringSubmatch(l); m != nil {
			inside = slug(m[1]) == anchor
		} else if inside {
			text = append(text, l)
		}
	}
	return strings.TrimSpace(strings.Join(text, "\n"))
}

// alertsLead requires the URL of each alert to lead to a section that has the alert's name and says what to do.
func alertsLead(t *tree) []string {
	rules := strings.Split(t.texts[alertRules], "- alert: ")[1:]
	if len(rules) == 0 {
		return []string{alertRules + " has no alerts"}
	}
	var out []string
	for _, rule := range rules {
		name, target := strings.Fields(rule)[0], ""
		if m := runbookURL.FindStringSubmatch(rule); m != nil {
			target = m[1]
		}
		text := t.section(target)
		if !strings.HasSuffix(target, "#"+slug(name)) || text == "" || pointer.MatchString(text) {
			out = append(out, alertRules+": the runbook_url of "+name+" does not lead to its procedure, but to "+target)
		}
	}
	return out
}

func TestAlertsLeadToTheirProcedures(t *testing.T) {
	const rule = "- alert: Down\n  runbook_url: " + manualURL + "docs/A.md#down\n"
	const moved, procedure = "## `Down`\n\nSee [B](B.md#down).\n", "## `Down`\n\nStart it.\n"
	pages := func(a, b string) files { return files{alertRules: rule, "docs/A.md": a, "docs/B.md": b} }
	enforce(t, alertsLead, pages(procedure, ""),
		pages(moved, procedure),
		pages("## `Down`\n## Up\n\nStart it.\n", ""),
		files{alertRules: "- alert: Down\n", "docs/A.md": procedure},
		files{"docs/A.md": procedure},
	)
}
