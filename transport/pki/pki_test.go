package pki_test

import (
	"crypto/tls"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// The tests of raftctl cert cover chains, rotation and faulty input.

func issue(t *testing.T, id raft.PeerID) (*pki.Authority, string) {
	authority, err := pki.CreateAuthority(filepath.Join(t.TempDir(), "authority.pem"))
	require.NoError(t, err)
	dir, hosts := t.TempDir(), []string{"n1.test:7000"}
	issued, err := authority.Issue(dir, pki.Names{Cluster: "c", IDs: []raft.PeerID{id}, Hosts: hosts}, 0)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(90*24*time.Hour), issued.Expires, time.Minute)
	issued.Names.Hosts[0] = "overwritten"
	require.Equal(t, []string{"n1.test:7000"}, hosts)
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 3, "no temporary file remains")
	return authority, dir
}

func TestAuthorityIsNeverReplaced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "authority.pem")
	require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))
	_, err := pki.CreateAuthority(file)
	require.ErrorIs(t, err, fs.ErrExist)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "old", string(text))
}

func TestMutualTLSFollowsARenewalAndRefusesStrangers(t *testing.T) {
	members, member := issue(t, "n1")
	_, app := issue(t, "app")
	_, stranger := issue(t, "app")
	config := func(own, other string) *tls.Config {
		c, err := pki.MutualTLS(own, filepath.Join(other, "ca.crt"))
		require.NoError(t, err)
		c.ServerName = "n1.test"
		return c
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	server := config(member, app)
	// connect returns when the server's certificate expires.
	connect := func(client *tls.Config) (time.Time, error) {
		near, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		defer near.Close()
		far, err := listener.Accept()
		require.NoError(t, err)
		defer far.Close()
		accepted := make(chan error, 1)
		go func() { accepted <- tls.Server(far, server).Handshake() }()
		conn := tls.Client(near, client)
		if err := conn.Handshake(); err != nil {
			return time.Time{}, err
		}
		return conn.ConnectionState().PeerCertificates[0].NotAfter, <-accepted
	}

	renewed, err := members.Renew(member, time.Hour)
	require.NoError(t, err)
	expires, err := connect(config(app, member))
	require.NoError(t, err)
	require.WithinDuration(t, renewed.Expires, expires, time.Second)

	_, err = connect(config(stranger, member))
	require.Error(t, err)
	_, err = connect(config(app, stranger))
	require.Error(t, err)
	_, err = pki.MutualTLS(t.TempDir(), filepath.Join(app, "ca.crt"))
	require.ErrorIs(t, err, fs.ErrNotExist)
}
