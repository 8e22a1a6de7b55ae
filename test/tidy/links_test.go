package tidy

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)|\b(?:src|srcset|href)="([^"]+)"`)
	heading  = regexp.MustCompile(`^#{1,6} +(.+)`)
	linkText = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	notSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	// mention is a page that source code names, in a message or a comment.
	mention = regexp.MustCompile(`\bdocs/[\w/-]+\.md(?:#[\w-]+)?`)
)

// released are the pages that the messages, alerts and package comments of the last release name. Its programs
// still run, so these must keep leading somewhere.
var released = []string{
	"README.md", "CHANGELOG.md",
	"docs/ASSUMPTIONS.md", "docs/AUTOPILOT.md", "docs/ERRORS.md", "docs/FROM_HASHICORP.md",
	"docs/HEALTH.md", "docs/MIGRATION.md", "docs/OPERATIONS.md", "docs/PERFORMANCE.md",
	"docs/RUNBOOK.md", "docs/SECURITY.md", "docs/SECURITY.md#certificates", "docs/SHARDING.md",
	"docs/STATE_MACHINES.md", "docs/TUTORIAL.md",
	"docs/STATE_MACHINES.md#fix-a-command-that-panics", "docs/STATE_MACHINES.md#large-states",
	"docs/CLUSTER_OPERATIONS.md", "docs/FINDINGS.md", "docs/NETWORKS.md", "docs/PRODUCTION.md",
	"docs/RAFTCTL.md", "docs/TIMERS_AND_FEEDS.md", "docs/VERSIONS.md",
	"docs/BACKUPS.md", "docs/CLIENTS.md", "docs/TYPED.md", "docs/STATE_MACHINES.md#keep-the-state-on-disk",
	"docs/BULK.md", "docs/DISK.md", "docs/FINDINGS.md#slow-calls", "docs/HELM.md", "docs/OVERLOAD.md",
	"docs/README.md#the-raft-library", "docs/RUNBOOK.md#raftallmembersgone", "docs/RUNBOOK.md#raftapplication",
	"docs/RUNBOOK.md#raftbackupold", "docs/RUNBOOK.md#raftcannotcommit", "docs/RUNBOOK.md#raftcertificate",
	"docs/RUNBOOK.md#raftclock", "docs/RUNBOOK.md#raftclustergroupsunavailable", "docs/RUNBOOK.md#raftclusternodirectory",
	"docs/RUNBOOK.md#raftclusterpaused", "docs/RUNBOOK.md#raftclusterunhealthy", "docs/RUNBOOK.md#raftcommandsfail",
	"docs/RUNBOOK.md#raftdisk", "docs/RUNBOOK.md#raftgroupsleftover", "docs/RUNBOOK.md#raftgroupsunavailable",
	"docs/RUNBOOK.md#rafthostfailed", "docs/RUNBOOK.md#raftidempotencykeys", "docs/RUNBOOK.md#raftmemberdown",
	"docs/RUNBOOK.md#raftnobackup", "docs/RUNBOOK.md#raftnoleader", "docs/RUNBOOK.md#raftnosnapshot",
	"docs/RUNBOOK.md#raftoverloaded", "docs/RUNBOOK.md#raftstatediverged", "docs/RUNBOOK.md#raftwitnessfillsup",
	"docs/internals/ARCHITECTURE.md", "docs/internals/FORMAT.md", "docs/internals/INVARIANTS.md",
	"docs/internals/SIMULATION.md", "docs/internals/TRUST.md", "docs/internals/TYPED.md", "docs/library/EMBEDDING.md",
	"docs/library/HOSTS.md", "docs/library/PLAIN_STATE_MACHINES.md",
	"docs/BACKUPS.md#a-restore-into-a-shorter-log", "docs/KEY_SPACE.md", "docs/UNDO.md",
	"docs/RUNBOOK.md#raftfewvoters", "docs/RUNBOOK.md#raftleaderchanges", "docs/RUNBOOK.md#raftnowayback",
	"docs/RUNBOOK.md#raftpanics", "docs/RUNBOOK.md#raftrestarts", "docs/RUNBOOK.md#raftslowmember",
	"docs/SIZING.md", "docs/internals/RUNTIME.md",
	"docs/ADMIN_API.md", "docs/INSPECT.md", "docs/LIMITS.md", "docs/RETENTION.md", "docs/RUNBOOK.md#the-stores-have-changed",
	"docs/CLUSTER_ROUTING.md", "docs/CLUSTER_RUNBOOK.md", "docs/RETENTION.md#how-long-deleted-data-stays", "docs/SERVICE.md",
	"docs/TYPED.md#a-command-that-never-returns", "docs/WITNESSES.md", "docs/library/MEMBERSHIP.md",
	"docs/library/SERVER_AND_CLIENT.md", "docs/VERSIONS.md#delete-an-old-command", "docs/library/LEADERSHIP.md",
}

// pages returns the Markdown files.
func (t *tree) pages() []string {
	var ps []string
	for _, p := range sorted(t.texts) {
		if strings.HasSuffix(p, ".md") && !golden.MatchString(p) {
			ps = append(ps, p)
		}
	}
	return ps
}

// prose returns the lines of a page, with empty ones in the place of its fenced code.
func (t *tree) prose(page string) []string {
	lines, code := strings.Split(t.texts[page], "\n"), false
	for i, l := range lines {
		fence := strings.HasPrefix(strings.TrimSpace(l), "```")
		if code || fence {
			lines[i] = ""
		}
		code = code != fence
	}
	return lines
}

// leads reports whether a path from the root exists, and the heading after its # if it has one.
func (t *tree) leads(target string) bool {
	file, anchor, _ := strings.Cut(target, "#")
	if anchor == "" || !strings.HasSuffix(file, ".md") {
		return file == "." || t.paths[file]
	}
	for _, l := range t.prose(file) {
		if m := heading.FindStringSubmatch(l); m != nil && slug(m[1]) == anchor {
			return true
		}
	}
	return false
}

// slug returns the anchor that GitHub gives a heading.
func slug(title string) string {
	title = strings.ToLower(linkText.ReplaceAllString(title, "$1"))
	return strings.ReplaceAll(notSlug.ReplaceAllString(title, ""), " ", "-")
}

// links requires every link of a page, and every page that source code names, to lead somewhere.
func links(t *tree) []string {
	var out []string
	for _, p := range t.pages() {
		for i, l := range t.prose(p) {
			for _, m := range link.FindAllStringSubmatch(l, -1) {
				file, anchor, _ := strings.Cut(m[1]+m[2], "#")
				target := path.Join(path.Dir(p), file)
				if file == "" {
					target = p
				}
				if !strings.Contains(file, ":") && !t.leads(target+"#"+anchor) {
					out = append(out, fmt.Sprintf("%s:%d: the link leads nowhere: %s", p, i+1, m[1]+m[2]))
				}
			}
		}
	}
	for _, f := range t.product() {
		for _, target := range mention.FindAllString(f.src, -1) {
			if !t.leads(target) {
				out = append(out, f.path+": there is no "+target)
			}
		}
	}
	return out
}

func TestLinks(t *testing.T) {
	text := func(s string) files {
		return files{"docs/A.md": "## Here\n" + s, "README.md": "# May I `stop`?\n```\n# Code\n```\n"}
	}
	code := func(s string) files { return files{"a.go": "package a // " + s, "docs/A.md": "# X"} }
	enforce(t, links,
		text("[r](../README.md#may-i-stop) [s](https://example.org/x#y) [t](#here) [u](..)\n"+
			"```go\nNew[S](x)\n```\n"),
		text("[r](README.md)"),
		text("[r](../README.md#here)"),
		text("[r](../README.md#code)"),
		text("[r](#there)"),
		text(`<img src="x.png">`),
		code("see docs/B.md"),
		code("see docs/A.md#y"),
	)
}

func TestReleasedLinks(t *testing.T) {
	for _, target := range released {
		if !checkout().leads(target) {
			t.Errorf("programs of the last release name %s: keep it", target)
		}
	}
}

// indexed requires the index of a directory of pages to link to each of them.
func indexed(t *tree) []string {
	var out []string
	for _, p := range t.pages() {
		dir, name := path.Split(p)
		if dir == "docs/library/" {
			dir, name = "docs/", "library/"+name
		}
		listed := strings.Contains(t.texts[dir+"README.md"], "]("+name+")")
		if (dir == "docs/" || dir == "docs/internals/") && name != "README.md" && !listed {
			out = append(out, p+": add it to "+dir+"README.md")
		}
	}
	return out
}

func TestIndexed(t *testing.T) {
	enforce(t, indexed,
		files{"docs/README.md": "[b](library/B.md)", "docs/library/B.md": ""},
		files{"docs/README.md": "[a](A.md)", "docs/B.md": ""},
		files{"docs/README.md": "[a](A.md)", "docs/library/A.md": ""},
	)
}
