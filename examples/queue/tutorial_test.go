package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

const module = "github.com/jraft-go/jraft"

// TestTutorial follows docs/service/TUTORIAL.md with real processes and mutual TLS. It builds the program
// here, and checks that the page shows this very code.
func TestTutorial(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	page, s := readTutorial(t), newSite(t)
	for name, code := range sourcesOf(page) {
		file, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, withUnixLines(file), code, "the tutorial's %s differs from the example's", name)
	}
	launch.Compile(t, ".", filepath.Join(s.bin, "queue"), ".")
	s.follow(page, func(line string) bool { return !isBuild(line) })
}

// TestLongTutorialOutside follows the tutorial in a module of its own, from the page's code. Then
// it does what the tutorial refers to: it tries the backup, and recovers from a lost quorum.
func TestLongTutorialOutside(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("builds a module, and runs five processes: set JRAFT_LONG=1")
	}
	t.Parallel()
	page, s := readTutorial(t), newSite(t)
	for name, code := range sourcesOf(page) {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(code), 0o600))
	}
	checkout, err := filepath.Abs("../..")
	require.NoError(t, err)
	s.real = append(s.real,
		"go get "+module+"@main", fmt.Sprintf("go mod edit -replace '%s=%s'", module, checkout),
		"go install "+module+"/cmd/raftctl@main", "raftctl --version") // built from the checkout
	s.env = append(s.env, "GOBIN="+s.bin, "GOWORK=off", "GOFLAGS=-buildvcs=false")
	s.follow(page, isBuild)
	s.follow(page, func(line string) bool { return !isBuild(line) })
	s.follow(disasters, func(string) bool { return true })
}

// disasters continues the tutorial. The first part is a trial of the backup beside the group.
const disasters = "```console" + `
$ raftctl dir import trial queue.backup --id trial --voter trial=10.0.0.5:7000 --hold
n5$ queue --id trial --dir trial --addr 10.0.0.5:7000 --http 10.0.0.5:8080 &
$ curl -s http://10.0.0.5:8080/jobs
[{"id":1,"payload":"invoice"},{"id":2,"payload":"receipt"}]
$ curl -s -H 'Idempotency-Key: order-19' -d payload=reminder https://10.0.0.2:8080/jobs
{"id":3,"payload":"reminder"}
n2,n3,n4,n5$ kill -9 $!
n2$ raftctl dir recover /var/lib/queue --yes
Members from now on: voters [n2=10.0.0.2:7000]
n2$ queue --id n2 --addr 10.0.0.2:7000 --http 10.0.0.2:8080 --tls tls/n2 &
n3,n4$ export QUEUE_DIR=/var/lib/queue/empty
n3$ queue --id n3 --addr 10.0.0.3:7000 --http 10.0.0.3:8080 --tls tls/n3 &
n4$ queue --id n4 --addr 10.0.0.4:7000 --http 10.0.0.4:8080 --tls tls/n4 &
$ raftctl members --spare 1
no problems found
$ curl -s -H 'Idempotency-Key: order-19' -d payload=reminder https://10.0.0.4:8080/jobs
{"id":3,"payload":"reminder"}
$ curl -s https://10.0.0.3:8080/jobs
[{"id":1,"payload":"invoice"},{"id":2,"payload":"receipt"},{"id":3,"payload":"reminder"}]
` + "```"

func readTutorial(t *testing.T) string {
	page, err := os.ReadFile("../../docs/service/TUTORIAL.md")
	require.NoError(t, err)
	require.Len(t, sourcesOf(withUnixLines(page)), 2)
	return withUnixLines(page)
}

func withUnixLines(text []byte) string { return strings.ReplaceAll(string(text), "\r\n", "\n") }

var sourceBlock = regexp.MustCompile("(?s)this as `(\\w+\\.go)`:\n\n```go\n(.*?)```")

// sourcesOf returns the files that a page tells its reader to save.
func sourcesOf(page string) map[string]string {
	files := map[string]string{}
	for _, m := range sourceBlock.FindAllStringSubmatch(page, -1) {
		files[m[1]] = m[2]
	}
	return files
}

func isBuild(line string) bool {
	return strings.HasPrefix(line, "go ") && !strings.HasPrefix(line, "go run ")
}
