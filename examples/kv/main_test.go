package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain lets the test program run members, like the program itself.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "member" {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestManifest: the file is valid YAML, and the program knows the flags in it.
func TestManifest(t *testing.T) {
	text, err := os.ReadFile("kubernetes.yaml")
	require.NoError(t, err)
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		require.YAMLEq(t, document, document)
	}
	for _, v := range regexp.MustCompile(`(?m)^data: \{(\w+): "(.*)"\}`).FindAllSubmatch(text, -1) {
		text = bytes.ReplaceAll(text, []byte("$("+string(v[1])+")"), v[2]) // as Kubernetes does
	}
	args := []string{"member"}
	for _, flag := range regexp.MustCompile(`(?m)^ *(?:# )?- (--\S+)`).FindAllSubmatch(text, -1) {
		args = append(args, string(flag[1]))
	}
	require.Greater(t, len(args), 5)
	out, err := exec.Command(os.Args[0], append(args, "--help")...).CombinedOutput()
	require.NoError(t, err, string(out))
}

func TestPlainTextBeyondLoopbackNeedsAFlag(t *testing.T) {
	for args, flag := range map[string]string{
		"--peers=n1=kv-0.invalid:7000 --listen=127.0.0.1:0":    "--plain-raft",
		"--peers=n1=127.0.0.1:7000 --listen=:0":                "--plain-raft",
		"--addr=127.0.0.1:7000 --listen=127.0.0.1:0 --http=:0": "--plain-http",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // A member that does start ends at once.
		err := member(ctx, new(store), append(strings.Fields(args), "--id=n1", "--dir", t.TempDir()))
		require.ErrorContains(t, err, flag, args)
	}
}
