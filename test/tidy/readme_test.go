package tidy

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
)

// Pages can quote code that is compiled and tested. Between the lines
//
//	<!-- example:path/example_test.go -->
//	<!-- /example -->
//
// stands one ```go block, which equals what the file has between its lines "// readme:begin" and
// "// readme:end" (without an end: all the rest; several such parts are joined by an empty line,
// each without its common indentation). So that readers can run it, a test's clause "package
// x_test" reads as "package main", and "func Example...() {" as "func main() {". With path:Func in
// the first line, only the parts inside that function count.
const (
	partBegin = "// readme:begin"
	partEnd   = "// readme:end"
	hello     = "examples/hello/main.go"
)

var (
	quoted = regexp.MustCompile("(?ms)^<!-- example:(\\S+) -->\n+" +
		"```go\n(.*?)^```\n+<!-- /example -->$")
	marked = regexp.MustCompile(`(?m)^<!-- example:`)
	clause = regexp.MustCompile(`(?m)^package \w+_test$`)
	header = regexp.MustCompile(`(?m)^func Example\w*\(\) \{$`)
)

// readme requires the code between such lines to be the text of tested examples, and the README to
// have the hello world.
func readme(t *tree) []string {
	var out []string
	if !strings.Contains(t.texts["README.md"], "\n<!-- example:"+hello+" -->\n") {
		out = append(out, "README.md: no hello world from "+hello+"; "+
			"put it between <!-- example:"+hello+" --> and <!-- /example -->")
	}
	for _, p := range t.pages() {
		text := t.texts[p]
		shown := quoted.FindAllStringSubmatch(text, -1)
		if n := len(marked.FindAllString(text, -1)); n != len(shown) {
			out = append(out, fmt.Sprintf("%s: %d example markers, but %d blocks of the form "+
				"<!-- example:path --> ```go ... ``` <!-- /example -->", p, n, len(shown)))
		}
		for _, m := range shown {
			want, got := part(t, m[1]), strings.TrimSpace(m[2])
			if want == "" {
				out = append(out, p+": "+m[1]+" has no line "+partBegin)
			} else if want != got {
				out = append(out, p+": the block of "+m[1]+" is not what the test runs: "+
					difference(got, want))
			}
		}
	}
	return out
}

// part returns what a page has to show of the file or of path:Func, or "".
func part(t *tree, reference string) string {
	p, function, _ := strings.Cut(reference, ":")
	var parts []string
	for _, f := range t.sources {
		if f.path != p {
			continue
		}
		src := f.src
		if function != "" {
			_, src, _ = strings.Cut(src, "\nfunc "+function+"(")
			src, _, _ = strings.Cut(src, "\n}\n")
		}
		_, rest, more := strings.Cut(src, partBegin+"\n")
		for more {
			var one string
			one, rest, _ = strings.Cut(rest, partEnd)
			one = dedent(one)
			if one != "" {
				parts = append(parts, one)
			}
			_, rest, more = strings.Cut(rest, partBegin+"\n")
		}
	}
	joined := strings.Join(parts, "\n\n")
	return header.ReplaceAllString(clause.ReplaceAllString(joined, "package main"), "func main() {")
}

// dedent removes the common indentation of all lines, and empty space around the whole.
func dedent(s string) string {
	lines := strings.Split(strings.Trim(s, "\n"), "\n")
	for {
		for _, l := range lines {
			if l != "" && l[0] != '\t' {
				return strings.TrimSpace(strings.Join(lines, "\n"))
			}
		}
		if strings.Join(lines, "") == "" {
			return ""
		}
		for i := range lines {
			lines[i] = strings.TrimPrefix(lines[i], "\t")
		}
	}
}

// difference describes the first line in which the two texts differ.
func difference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := 0; ; i++ {
		gl, wl := "(end)", "(end)"
		if i < len(g) {
			gl = g[i]
		}
		if i < len(w) {
			wl = w[i]
		}
		if gl != wl {
			return fmt.Sprintf("its line %d\n  is        %s\n  should be %s", i+1, gl, wl)
		}
	}
}

func TestReadme(t *testing.T) {
	code := "package node_test\n\n" + partBegin + "\nimport \"fmt\"\n" + partEnd +
		"\n\nvar x int\n\n" + partBegin + "\nfunc Example() {\n\tfmt.Println(1)\n}\n"
	block := func(path, s string) files {
		return files{hello: code, "README.md": "# x\n<!-- example:" + path + " -->\n```go\n" + s +
			"```\n<!-- /example -->\n"}
	}
	const text = "import \"fmt\"\n\nfunc main() {\n\tfmt.Println(1)\n}\n"
	inner := block(hello, "a()\nb()\n")
	inner[hello] = "package x\nfunc f() {\n\t" + partBegin + "\n\ta()\n\tb()\n\t" + partEnd + "\n}\n"
	enforce(t, readme, block(hello, text),
		block(hello, strings.Replace(text, "1", "2", 1)),
		block(hello, text+"// more\n"),
		block("node/other_test.go", text),
		files{"README.md": "# x\n"},
		files{"README.md": "<!-- example:" + hello + " -->\nno code\n"},
	)
	testRule(t, readme, inner, files{})

	function := func(name, shown string) files {
		f := maps.Clone(inner)
		f["x/a.go"] = inner[hello] + "func g() {\n\t" + partBegin + "\n\tc()\n\t" + partEnd + "\n}\n"
		f["docs/A.md"] = block("x/a.go:"+name, shown)["README.md"]
		return f
	}
	testRule(t, readme, function("g", "c()\n"), function("f", "c()\n"), function("h", "c()\n"))
}
