// This program is either side of the protocol between package client and package service.
//
//	caller serve ADDR ADDR ADDR    serves the group "own" at the first two addresses, and "stranger" at the third
//	caller call ADDR ADDR ADDR     sends writes, and prints what the routes have seen of the header Raft-Group
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func main() {
	addrs := os.Args[2:]
	if os.Args[1] == "call" {
		call(addrs)
		return
	}
	serve("own", addrs[:2])
	serve("stranger", addrs[2:])
	log.Print("serving")
	must(io.Copy(io.Discard, os.Stdin))
}

func serve(group string, addrs []string) {
	p := raft.Peer{ID: "n1", Addr: "n1:1"}
	n := must(node.Start(node.Options{
		ID: p.ID, Cluster: group, Dir: group, Peers: []raft.Peer{p}, Transport: transport.NewNetwork(1).Transport(p.Addr),
		StateMachine: typed.New[int]().NewMachine(),
	}))
	must(n.Read(context.Background()))
	// A server names its group once the member has published this status.
	for n.Status().Applied == 0 || n.Status().Configuration.Life == 0 {
		time.Sleep(time.Millisecond)
	}
	for _, addr := range addrs {
		server := must((&service.Config{Name: "compat", HTTP: addr}).ListenHTTP())
		server.HandleAdmin(func(opts ...admin.Option) http.Handler { return admin.Handler(n, opts...) })
		go server.Serve(context.Background(), n, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			log.Printf("%s on %s", r.Method, group)
			fmt.Fprint(w, group, r.Header.Values("Raft-Group"))
		}))
	}
}

func call(addrs []string) {
	for _, header := range [][]string{nil, {"orders"}} {
		c := &http.Client{Transport: client.New("http://"+addrs[0], "http://"+addrs[1], "http://"+addrs[2])}
		send := func(method string) string {
			r := must(http.NewRequest(method, "/", nil))
			r.Header["Raft-Group"] = header
			response := must(c.Do(r))
			defer response.Body.Close()
			return string(must(io.ReadAll(response.Body)))
		}
		// The stranger may answer first, until the client has asked all addresses for their groups.
		for deadline := time.Now().Add(time.Minute); send("GET")[0] == 's' && time.Now().Before(deadline); {
			time.Sleep(10 * time.Millisecond)
		}
		for range 6 {
			fmt.Println(send("POST"))
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
