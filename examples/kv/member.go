package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// member runs a member until ctx ends or the member fails.
func member(ctx context.Context, store *store, args []string) error {
	config, err := configure(args)
	if err != nil {
		return err
	}
	transport, err := listen(config)
	if err != nil {
		return err
	}
	defer transport.Close()
	config.Node.Transport = transport
	return service.RunMachine(ctx, config, store, func(n *node.Node, mux *http.ServeMux) {
		a := &api{node: n, store: store, running: ctx}
		a.routes(mux)
		go a.expire()
	})
}

// configure parses the command line. Besides the standard flags of package service, it defines flags that list the
// initial members explicitly, and that control who may bootstrap or join the group.
func configure(args []string) (_ *service.Config, err error) {
	flags := flag.NewFlagSet("kv member", flag.ExitOnError)
	c := service.Flags(flags, service.Config{
		Name: "kv", HTTP: "127.0.0.1:8201", RequestTimeout: requestTime, Authorize: authorize,
		Node: node.Options{Dir: "data", Version: versionAppend},
	})
	flags.Lookup("addr").Usage = "`host:port` for other members (default as in --peers)"
	peers := flags.String("peers", "", "instead of --seeds: the first members, `id=host:port,...`")
	flags.BoolFunc("bootstrap", "bootstrap a group if --dir is empty: only for the first start with --peers; "+
		"with seeds, run raftctl bootstrap once instead", func(value string) error {
		c.Node.Bootstrap = node.BootstrapNever
		allowed, err := strconv.ParseBool(value)
		if allowed {
			c.Node.Bootstrap = node.BootstrapIfEmpty
		}
		return err
	})
	flags.IntVar(&c.Autopilot.Expect, "expect", 3, "with seeds: `number` of the first voters")
	// Clear the default, which lets any machine join, so that the user must say with --admit who may join.
	c.Autopilot.Admit = nil
	flags.Func("admit", "with seeds: `pattern` of the ids that may join, such as kv-*",
		func(pattern string) error {
			c.Autopilot.Admit = admit(pattern)
			_, err := path.Match(pattern, "")
			return err
		})
	_ = flags.Parse(args)

	if *peers == "" && c.Node.Bootstrap == node.BootstrapDefault {
		c.Node.Bootstrap = node.BootstrapNever // wait to be added, instead of becoming a group of one
	}
	c.Node.Peers, err = raft.ParsePeers(*peers)
	for _, peer := range c.Node.Peers {
		if peer.ID == c.Node.ID {
			c.Addr = cmp.Or(c.Addr, peer.Addr)
		}
	}
	return c, err
}

func admit(pattern string) func(autopilot.Applicant) error {
	return func(a autopilot.Applicant) error {
		if ok, _ := path.Match(pattern, string(a.ID)); !ok {
			return fmt.Errorf("its id does not match --admit=%s", pattern)
		}
		return nil
	}
}

// listen starts a transport over gRPC. Without one, package service would use TCP.
func listen(c *service.Config) (*grpctransport.Transport, error) {
	options := []grpctransport.Option{grpctransport.WithAdvertise(c.Addr)}
	if c.TLS != "" {
		file := func(name string) string { return filepath.Join(c.TLS, name) }
		options = append(options,
			grpctransport.WithTLSFiles(file("tls.crt"), file("tls.key"), file("ca.crt")))
	} else if c.PlainRaft {
		options = append(options, grpctransport.WithPlaintext())
	} else if !isLoopback(c.Addr) || !isLoopback(cmp.Or(c.Listen, c.Addr)) {
		return nil, errors.New("beyond loopback, whoever reaches a member without TLS can read and change all data: " +
			"use --tls, or --plain-raft on a network that only members reach")
	}
	return grpctransport.Listen(cmp.Or(c.Listen, c.Addr), options...)
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// expire proposes the deletion of expired keys once a second, while this member leads. It does no harm if two members
// do so at once, because each deletion depends on the key's version.
func (a *api) expire() {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
		case <-a.node.Done():
			return
		}
		if a.node.Status().Role != node.Leader {
			continue
		}
		for _, deletion := range a.store.expired(a.node.Now()) {
			data, _ := json.Marshal(deletion)
			a.node.Submit(data, nil) // if it fails, the next round tries again
		}
	}
}
