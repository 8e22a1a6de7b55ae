package pki_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

func Example() {
	dir, err := os.MkdirTemp("", "pki")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	authority, err := pki.CreateAuthority(filepath.Join(dir, "authority.pem"))
	if err != nil {
		log.Fatal(err)
	}
	own := filepath.Join(dir, "n1")
	_, err = authority.Issue(own, pki.Names{Cluster: "queue", IDs: []raft.PeerID{"n1"}, Hosts: []string{"10.0.0.1:7000"}}, 0)
	if err != nil {
		log.Fatal(err)
	}

	// Do this once a month.
	renewed, err := authority.Renew(own, 0)
	fmt.Println(renewed.Names, err)
	// Output: {queue [n1] [10.0.0.1]} <nil>
}
