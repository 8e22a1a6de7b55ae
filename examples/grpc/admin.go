package main

import (
	"crypto/subtle"
	"net/http"
	"os"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
)

// serveAdmin serves raftctl if --admin is set. The channel receives the error if that server fails.
func serveAdmin(n *node.Node) <-chan error {
	failed := make(chan error, 1)
	if *adminAddr != "" {
		server := &http.Server{Addr: *adminAddr, ReadHeaderTimeout: 10 * time.Second,
			Handler: http.StripPrefix("/raft", admin.Handler(n, admin.WithAuthorize(authorize)))}
		go func() { failed <- server.ListenAndServe() }()
	}
	return failed
}

// authorize lets everybody read the group's status. Changes require the password.
func authorize(r *http.Request) error {
	password, got := os.Getenv("COUNTER_PASSWORD"), r.Header.Get("Authorization")
	known := password != "" && subtle.ConstantTimeCompare([]byte(got), []byte("Bearer "+password)) == 1
	if r.Method == http.MethodGet || known {
		return nil
	}
	return admin.ErrPassword
}
