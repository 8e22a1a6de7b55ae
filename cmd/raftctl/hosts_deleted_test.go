package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestBackupSkipsDeletedGroups(t *testing.T) {
	slow.Test(t)
	c := hosttest.New(t, "n1", "n2", "n3")
	c.Found("before", "n1", "n2", "n3")
	c.Found("during", "n1")
	c.Found("kept", "n1")
	for _, g := range []raft.GroupID{"before", "during", "kept"} {
		c.Apply("n1", g, "x")
	}
	c.State("n3", "before")
	require.NoError(t, c.Member("n3", "before").Stop(t.Context())) // so it misses the deletion
	require.NoError(t, c.Member("n1", "before").DeleteGroup(t.Context()))

	during := c.Member("n1", "during")
	deleteIt := sync.OnceFunc(func() { assert.NoError(t, during.DeleteGroup(t.Context())) })
	var urls []string
	for _, h := range c.Hosts {
		s := httptest.NewServer(admin.HostHandler(h, admin.WithAuthorize(func(r *http.Request) error {
			if r.URL.Query().Get("group") == "during" {
				deleteIt()
			}
			return nil
		})))
		defer s.Close()
		urls = append(urls, s.URL)
	}
	name := filepath.Join(t.TempDir(), "all.tar")
	require.Contains(t, ctl(t, 0, "backup", name, "--addr", strings.Join(urls, ",")),
		"during was deleted meanwhile, and is not in the backup")

	file, err := os.ReadFile(name)
	require.NoError(t, err)
	a, err := backupfile.OpenArchive(bytes.NewReader(file))
	require.NoError(t, err)
	defer a.Close()
	require.Equal(t, []raft.GroupID{"kept"}, a.Groups)
}

func TestDirVerifyFindsDamagedNotices(t *testing.T) {
	c := hosttest.New(t, "n1")
	c.Stop("n1")
	ctl(t, 0, "dir", "verify", c.Dir("n1"))
	require.NoError(t, os.WriteFile(filepath.Join(c.Dir("n1"), "notices"), []byte("JRNOT"), 0o600))
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", c.Dir("n1")), "what to do: Delete that file")
}
