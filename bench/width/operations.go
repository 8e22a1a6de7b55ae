//go:build !older

package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// This file has the rows of transport.Either, Node.Now and admin.Client.

func eitherWrites(bytes int) (feature, baseline load) {
	peers, links := listen(3)
	_, unused := listen(3)
	for i := range links {
		links[i] = transport.Either(links[i], unused[i], func(string) bool { return true })
	}
	cmd := make([]byte, bytes)
	return writes(startOn(peers, links, newCounter)[0], 1, cmd), writes(leaderOf(3, newCounter), 1, cmd)
}

func timedReads(count int) (feature, baseline load) {
	n := leaderOf(3, newCounter)
	reads := func(now func() time.Time) load {
		return callers(count, func(_, _ int) {
			must(n.Read(ctx))
			now()
		})
	}
	return reads(n.Now), reads(time.Now)
}

// serveAdmin returns a client that knows all members' addresses, in their order.
func serveAdmin(members ...*node.Node) *admin.Client {
	c, allowAll := new(admin.Client), admin.WithAuthorize(func(*http.Request) error { return nil })
	for _, n := range members {
		c.Addrs = append(c.Addrs, httptest.NewServer(admin.Handler(n, allowAll)).URL)
	}
	return c
}

func adminStatuses(count int) (feature, baseline load) {
	c := serveAdmin(start(count, newCounter)...)
	return callers(1, func(_, _ int) { must(c.Status(ctx)) }), callers(1, func(_, _ int) {
		response := must(http.Get(c.Addrs[0] + "/status"))
		defer response.Body.Close()
		check(json.Unmarshal(must(io.ReadAll(response.Body)), new(map[string]json.RawMessage)))
	})
}

func adminBackups(mebibytes int) (feature, baseline load) {
	n := leaderOf(1, blank{countResult, mebibytes}.machine)
	must(n.Apply(ctx, command))
	c := serveAdmin(n)
	return counting(mebibytes, callers(1, func(_, _ int) { check(c.Backup(ctx, io.Discard)) })),
		counting(mebibytes, callers(1, func(_, _ int) { must(n.Backup(ctx, io.Discard)) }))
}
