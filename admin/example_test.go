package admin_test

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func ExampleHandler() {
	n, stop := startMember()
	defer stop()

	// Everybody may read the status, and whoever knows the password may do everything.
	operators := admin.WithAuthorize(func(r *http.Request) error {
		_, password, _ := r.BasicAuth()
		if r.Method == http.MethodGet ||
			subtle.ConstantTimeCompare([]byte(password), []byte("secret")) == 1 {
			return nil
		}
		return admin.ErrPassword
	})
	mux := http.NewServeMux() // with the handlers of the service
	mux.Handle("/raft/", http.StripPrefix("/raft", admin.Handler(n, operators)))
	server := httptest.NewServer(mux)
	defer server.Close()

	// Open http://n1:8080/raft/ to watch the group, or run
	// curl -u ops:secret http://n1:8080/raft/members -d learner=n2=10.0.0.2:7000
	for _, password := range []string{"guess", "secret"} {
		change := strings.NewReader("learner=n2=10.0.0.2:7000")
		r, _ := http.NewRequest("POST", server.URL+"/raft/members", change)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.SetBasicAuth("ops", password)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			panic(err)
		}
		response.Body.Close()
		fmt.Println(response.Status)
	}
	c := n.Status().Configuration
	fmt.Println(c.Members())
	// Output:
	// 401 Unauthorized
	// 200 OK
	// [{n1 10.0.0.1:7000 0} {n2 10.0.0.2:7000 0}]
}

// startMember starts a group of one.
func startMember() (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "admin")
	if err != nil {
		panic(err)
	}
	n, err = node.Start(node.Options{
		ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "10.0.0.1:7000"}},
		StateMachine: newText(), Transport: transport.NewNetwork(1).Transport("10.0.0.1:7000"),
		ElectionTimeout: 100 * time.Millisecond,
	})
	if err != nil {
		panic(err)
	}
	return n, func() {
		_ = n.Stop(context.Background())
		_ = os.RemoveAll(dir)
	}
}

func ExampleClient() {
	n, stop := startMember()
	defer stop()
	server := httptest.NewServer(admin.Handler(n, admin.WithAuthorize(func(*http.Request) error { return nil })))
	defer server.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := &admin.Client{Addrs: []string{server.URL}}
	if err := c.ChangePeers(ctx, node.AddLearner(raft.Peer{ID: "n2", Addr: "10.0.0.2:7000"})); err != nil {
		panic(err)
	}
	s, err := c.Status(ctx)
	if err != nil {
		panic(err)
	}
	fmt.Println("leader:", s.Leader)
	_, err = c.TransferLeadership(ctx, "n2")
	fmt.Println(errors.Is(err, raft.ErrNotElectable), raft.OutcomeOf(err))
	// Output:
	// leader: n1
	// true not appended, safe to retry
}
