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

// released are the pages that the last release's alerts, messages and units print. Its programs still run, and users
// copy the alerts, so these must keep leading somewhere.
var released = []string{
	"docs/BACKUPS.md", "docs/CLUSTER_RUNBOOK.md", "docs/SECURITY.md", "docs/SECURITY.md#certificates", "docs/RUNBOOK.md",
	"docs/RUNBOOK.md#raftallmembersgone", "docs/RUNBOOK.md#raftapplication", "docs/RUNBOOK.md#raftbackupold",
	"docs/RUNBOOK.md#raftcannotcommit", "docs/RUNBOOK.md#raftcertificate", "docs/RUNBOOK.md#raftclock",
	"docs/RUNBOOK.md#raftclustergroupsunavailable", "docs/RUNBOOK.md#raftclusternodirectory", "docs/RUNBOOK.md#raftclusterpaused",
	"docs/RUNBOOK.md#raftclusterunhealthy", "docs/RUNBOOK.md#raftcommandsfail", "docs/RUNBOOK.md#raftdisk",
	"docs/RUNBOOK.md#raftfewvoters", "docs/RUNBOOK.md#raftgroupsleftover", "docs/RUNBOOK.md#raftgroupsunavailable",
	"docs/RUNBOOK.md#rafthostfailed", "docs/RUNBOOK.md#raftidempotencykeys", "docs/RUNBOOK.md#raftleaderchanges",
	"docs/RUNBOOK.md#raftmemberdown", "docs/RUNBOOK.md#raftnobackup", "docs/RUNBOOK.md#raftnoleader",
	"docs/RUNBOOK.md#raftnosnapshot", "docs/RUNBOOK.md#raftnowayback", "docs/RUNBOOK.md#raftoverloaded",
	"docs/RUNBOOK.md#raftpanics", "docs/RUNBOOK.md#raftrestarts", "docs/RUNBOOK.md#raftslowmember",
	"docs/RUNBOOK.md#raftstatediverged", "docs/RUNBOOK.md#raftwitnessfillsup", "docs/RUNBOOK.md#the-stores-have-changed",
}

// isInManual reports whether a page belongs to the user's manual.
func isInManual(page string) bool {
	return strings.HasPrefix(page, "docs/") && !strings.HasPrefix(page, "docs/internals/")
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
		if isInManual(p) {
			dir, name = "docs/", strings.TrimPrefix(p, "docs/")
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
