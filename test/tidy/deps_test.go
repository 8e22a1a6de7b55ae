package tidy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// nodeModules are the third-party modules that package node may pull into a user's program.
var nodeModules = []string{"github.com/hashicorp/go-msgpack/v2", "golang.org/x/sys", "golang.org/x/time"}

// transportModules adds the module that decodes the text of certificate files.
var transportModules = append(slices.Clone(nodeModules), "golang.org/x/text")

// foreignModules returns a finding for each line "package<TAB>module" of list whose module is not
// allowed.
func foreignModules(list string, allowed []string) []string {
	var out []string
	for _, l := range strings.Split(strings.TrimSpace(list), "\n") {
		pkg, mod, _ := strings.Cut(l, "\t")
		if mod != "" && mod != module && !slices.Contains(allowed, mod) {
			out = append(out, fmt.Sprintf("node depends on %s of %s, which every user would have to "+
				"compile; move what needs it to a package of its own, like transport/grpctransport", pkg, mod))
		}
	}
	return out
}

func TestNodeDependencies(t *testing.T) {
	const format = "{{.ImportPath}}\t{{with .Module}}{{.Path}}{{end}}"
	list := goCommand(t, "list", "-deps", "-f", format, "./node")
	for _, finding := range foreignModules(list, nodeModules) {
		t.Error(finding)
	}
	for _, m := range append(slices.Clone(nodeModules), module) {
		if strings.HasPrefix(m, "google.golang.org/") || strings.HasPrefix(m, "go.etcd.io/") {
			t.Errorf("%s can never be allowed: only gRPC's and bbolt's own packages need it", m)
		}
	}
	good := "fmt\t\n" + module + "/raft\t" + module + "\nexample.org/a/b\texample.org/a\n"
	if got := foreignModules(good, []string{"example.org/a"}); len(got) > 0 {
		t.Errorf("too strict: %q", got)
	}
	if len(foreignModules(good, []string{"example.org/b"})) != 1 {
		t.Error("the rule cannot fail")
	}
}

func TestTCPTransportDependencies(t *testing.T) {
	const format = "{{with .Module}}{{.Path}}{{end}}"
	list := goCommand(t, "list", "-deps", "-f", format, "./transport/tcptransport")
	for _, m := range strings.Fields(list) {
		if m != module && !slices.Contains(transportModules, m) {
			t.Errorf("tcptransport depends on %s, which every user would have to compile", m)
		}
	}
}

func TestServiceDependencies(t *testing.T) {
	const format = "{{with .Module}}{{.Path}}{{end}}"
	for _, m := range strings.Fields(goCommand(t, "list", "-deps", "-f", format, "./service")) {
		if m != module && !slices.Contains(transportModules, m) {
			t.Errorf("service depends on %s, which every user would have to compile", m)
		}
	}
}

// Package admin has the client that raftctl is built on, but must not bring raftctl's modules.
func TestAdminDependencies(t *testing.T) {
	const format = "{{with .Module}}{{.Path}}{{end}}"
	for _, m := range strings.Fields(goCommand(t, "list", "-deps", "-f", format, "./admin")) {
		if m != module && !slices.Contains(nodeModules, m) {
			t.Errorf("admin depends on %s, which every user would have to compile", m)
		}
	}
}

func TestClientDependencies(t *testing.T) {
	for _, m := range strings.Fields(goCommand(t, "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "./client")) {
		if m != module {
			t.Errorf("client depends on %s, which every caller of a service would have to compile", m)
		}
	}
	if slices.Contains(strings.Fields(goCommand(t, "list", "-deps", "./client/grpcclient")), module+"/node") {
		t.Error("grpcclient depends on node, which a program outside the group does not need")
	}
}
