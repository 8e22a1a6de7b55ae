package main

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// makeCertificate makes a certificate for a member, and returns its directory. It also makes the authority, unless that
// is in dir already. This is for trials on one machine, where every member can read the authority's key. In production
// no member has that key.
func makeCertificate(dir, id, addr string) (own string, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	file := filepath.Join(dir, "authority.pem")
	authority, err := pki.CreateAuthority(file)
	if errors.Is(err, fs.ErrExist) {
		// A member that starts at the same time may still be writing the file.
		for range 100 {
			authority, err = pki.LoadAuthority(file)
			if err == nil {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	if err != nil {
		return "", err
	}
	own = filepath.Join(dir, url.QueryEscape(id))
	names := pki.Names{Cluster: service.Cluster, IDs: []raft.PeerID{raft.PeerID(id)}, Hosts: []string{addr}}
	_, err = authority.Issue(own, names, 10*365*24*time.Hour)
	return own, err
}
