package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// This file has the rows of the packages service and client. The service has one member, and no TLS.

func freeAddr() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	check(l.Close())
	return l.Addr().String()
}

// startService returns the URL of a service, and its member.
func startService(p *program) (string, *node.Node) {
	c := service.Flags(flag.NewFlagSet("", flag.ContinueOnError), service.Config{Name: "width"})
	c.Addr, c.HTTP, c.Node.Dir = freeAddr(), freeAddr(), newDir()
	steady(&c.Node)
	member := make(chan *node.Node)
	go func() {
		check(service.Run(ctx, c, p.app, func(n *node.Node, mux *http.ServeMux) {
			mux.HandleFunc("GET /devices/{id}", func(w http.ResponseWriter, r *http.Request) {
				d, err := p.get.Do(r.Context(), n, must(strconv.ParseUint(r.PathValue("id"), 10, 64)))
				service.Reply(w, d, err)
			})
			mux.HandleFunc("POST /devices", func(w http.ResponseWriter, r *http.Request) {
				var d Device
				check(service.Decode(r, &d))
				id, err := p.put.Do(r.Context(), n, d, service.Key(r, ""))
				service.Reply(w, id, err)
			})
			mux.HandleFunc("GET /changes", func(w http.ResponseWriter, r *http.Request) { service.Events(w, r, p.feed, n, "") })
			member <- n
		}))
	}()
	n := <-member
	must(n.Read(ctx))
	return "http://" + c.HTTP, n
}

func plainClient() *http.Client {
	return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}
}

// compareRequests sends the same requests to a service, and to a handler that only decodes and encodes JSON.
func compareRequests(count int, call func(c *http.Client, url string, d Device)) (feature, baseline load) {
	p, records := newProgram(), devices(1000)
	url, n := startService(p)
	p.puts(n, busy, records)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /devices/{id}", func(w http.ResponseWriter, _ *http.Request) { check(json.NewEncoder(w).Encode(records[0])) })
	mux.HandleFunc("POST /devices", func(w http.ResponseWriter, r *http.Request) {
		var d Device
		check(json.NewDecoder(r.Body).Decode(&d))
		check(json.NewEncoder(w).Encode(d.ID))
	})
	bare, ours, plain := httptest.NewServer(mux), &http.Client{Transport: client.New(url)}, plainClient()
	return callers(count, func(_, i int) { call(ours, "", records[i%len(records)]) }),
		callers(count, func(_, i int) { call(plain, bare.URL, records[i%len(records)]) })
}

func serviceGets(count int) (feature, baseline load) {
	return compareRequests(count, func(c *http.Client, url string, d Device) {
		must(client.Call[Device](ctx, c, "GET", fmt.Sprint(url, "/devices/", d.ID), nil))
	})
}

func servicePosts(count int) (feature, baseline load) {
	return compareRequests(count, func(c *http.Client, url string, d Device) {
		must(client.Call[uint64](ctx, c, "POST", url+"/devices", d))
	})
}

// streams opens that many streams of events, and returns a load that counts one event for one reader as an operation.
func streams(url string, readers int, write func(i int)) load {
	var got sync.WaitGroup
	c := plainClient()
	for range readers {
		lines := bufio.NewScanner(must(c.Get(url)).Body)
		go func() {
			for lines.Scan() {
				if bytes.HasPrefix(lines.Bytes(), []byte("data:")) {
					got.Done()
				}
			}
			check(fmt.Errorf("the stream of %s has ended: %v", url, lines.Err()))
		}()
	}
	return counting(readers, delivered(&got, readers, write))
}

func serviceEvents(readers int) (feature, baseline load) {
	p, d := newProgram(), devices(1)[0]
	url, n := startService(p)
	var mu sync.Mutex
	var channels []chan []byte
	bare := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		events := make(chan []byte, 1)
		mu.Lock()
		channels = append(channels, events)
		mu.Unlock()
		for {
			check(http.NewResponseController(w).Flush())
			must(w.Write(<-events))
		}
	}))
	return streams(url+"/changes", readers, func(int) { must(p.announce.Do(ctx, n, d)) }),
		streams(bare.URL, readers, func(i int) {
			event := fmt.Appendf(nil, "id: %d\ndata: %s\n\n", i, must(json.Marshal(d)))
			mu.Lock()
			defer mu.Unlock()
			for _, c := range channels {
				c <- event
			}
		})
}
