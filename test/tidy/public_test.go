package tidy

import (
	"fmt"
	"go/ast"
	"go/doc"
	"regexp"
	"strings"
	"testing"
)

// needTests are the packages whose functions take a *testing.T, so that no example can run them.
var needTests = []string{"rafttest", "transport/transporttest"}

// welcoming requires of every public package an example that go test runs, and a comment whose
// first paragraph is prose that says more than a title would.
func welcoming(t *tree) []string {
	comments, examples := map[string]string{}, map[string]bool{}
	for _, f := range t.sources {
		if !f.public() {
			continue
		}
		if !f.test {
			comments[f.dir] += f.ast.Doc.Text()
		}
		for _, e := range doc.Examples(f.ast) {
			examples[f.dir] = examples[f.dir] || e.Output != "" || f.in(needTests...)
		}
	}
	var out []string
	for _, dir := range sorted(comments) {
		if !examples[dir] {
			out = append(out, dir+": add a func Example with a comment // Output:")
		}
		first, _, _ := strings.Cut(comments[dir], "\n\n")
		if !strings.HasPrefix(first, "Package ") || len(strings.Fields(first)) < 8 {
			out = append(out, dir+`: begin the package comment with "Package x", and say what it is for`)
		}
		if strings.Contains(comments[dir], "com.alipay") {
			out = append(out, dir+": names of Java classes belong in docs/migrate/FROM_SOFA_JRAFT.md")
		}
	}
	return out
}

func TestWelcoming(t *testing.T) {
	const comment = "// Package x does what its users have come here for.\n"
	pkg := func(comment, output string) files {
		return files{
			"x/a.go": comment + "package x\n", "internal/y/a.go": "package y\n",
			"x/a_test.go": "package x_test\nfunc Example() {\n" + output + "}\n",
		}
	}
	enforce(t, welcoming, pkg(comment, "// Output: 1\n"),
		pkg(comment, ""),
		pkg("// Package x is one.\n", "// Output: 1\n"),
		pkg(comment+"// It is com.alipay.X.\n", "// Output: 1\n"),
	)
}

// apiName is `pkg.Name`, `Type.Member` or `pkg.Type.Member`, maybe with arguments.
var apiName = regexp.MustCompile("`(\\w+(?:\\.[A-Z]\\w*){1,2})(?:\\([^`]*)?`")

// apiNames requires the names in the manual to exist. It leaves a name alone unless it begins with
// a public package or with one of their types.
func apiNames(t *tree) []string {
	known, owners := map[string]bool{}, map[string]bool{}
	for _, f := range t.product() {
		if !f.public() {
			continue
		}
		owners[f.ast.Name.Name] = true
		for n := range declaredIn(f) {
			known[n], known[f.ast.Name.Name+"."+n] = true, true
			if typ, _, has := strings.Cut(n, "."); has && ast.IsExported(typ) {
				owners[typ] = true
			}
		}
	}
	var out []string
	for _, p := range t.pages() {
		if p != "README.md" && !isInManual(p) {
			continue
		}
		for i, l := range t.prose(p) {
			for _, m := range apiName.FindAllStringSubmatch(l, -1) {
				if owner, _, _ := strings.Cut(m[1], "."); owners[owner] && !known[m[1]] {
					out = append(out, fmt.Sprintf("%s:%d: there is no %s", p, i+1, m[1]))
				}
			}
		}
	}
	return out
}

func TestAPINames(t *testing.T) {
	code := "package x\ntype T struct{ F int }\nfunc (*T) M() {}\nfunc G() {}\n"
	text := func(s string) files { return files{"x/a.go": code, "docs/A.md": s} }
	enforce(t, apiNames, text("`x.G` `x.G(1)` `x.T.F` `T.M` `http.Server` `x.go`"),
		text("`x.H`"),
		text("`x.H(1)`"),
		text("`T.N`"),
		text("`x.T.G`"),
	)
}
