package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

const stopTime = 20 * time.Second // to finish requests, and to hand leadership over

// member runs a member until ctx ends or the member fails. At the end readiness goes first, then
// nobody sends new requests, and then leadership is handed over: so no request fails.
func member(ctx context.Context, store *store, args []string) error {
	flags := flag.NewFlagSet("kv member", flag.ExitOnError)
	id := flags.String("id", "", "`name` of this member, forever")
	dir := flags.String("dir", "data", "`directory` for its log and snapshots")
	list := flags.String("peers", "", "the group's first members, `id=host:port,...`")
	founds := flags.Bool("bootstrap", true, "found the group if --dir is empty; in production, "+
		"set it to false after the first start")
	addr := flags.String("addr", "", "`host:port` for other members (default as in --peers)")
	listen := flags.String("listen", "", "`host:port` to listen on for them (default --addr)")
	clients := flags.String("http", "127.0.0.1:8201", "`host:port` to listen on for clients")
	secrets := flags.String("tls", "", "`directory` with tls.crt, tls.key and ca.crt")
	drain := flags.Duration("drain", 0, "`time` in which readiness probes fail before the end")
	o, pilot := nodeFlags(flags), pilotFlags(flags)
	_ = flags.Parse(args)
	peers, err := raft.ParsePeers(*list)
	if err != nil {
		return err
	}
	for _, peer := range peers {
		if string(peer.ID) == *id {
			*addr = cmp.Or(*addr, peer.Addr)
		}
	}

	options := []grpctransport.Option{grpctransport.WithAdvertise(*addr)}
	if *secrets != "" {
		file := func(name string) string { return filepath.Join(*secrets, name) }
		options = append(options,
			grpctransport.WithTLSFiles(file("tls.crt"), file("tls.key"), file("ca.crt")))
	}
	transport, err := grpctransport.Listen(cmp.Or(*listen, *addr), options...)
	if err != nil {
		return err
	}
	defer transport.Close()
	o.ID, o.Dir, o.Peers = raft.PeerID(*id), *dir, peers
	o.StateMachine, o.Transport, o.Bootstrap = store, transport, node.BootstrapNever
	if *founds {
		o.Bootstrap = node.BootstrapIfEmpty
	}
	n, err := start(ctx, *o, pilot)
	if err != nil {
		return err
	}
	s := &service{node: n, store: store, running: ctx, password: os.Getenv("KV_PASSWORD")}
	server := &http.Server{Addr: *clients, Handler: s.handler(), ReadHeaderTimeout: requestTime}
	served := make(chan error, 1)
	go func() { served <- server.ListenAndServe() }()
	go s.expire()
	select {
	case err = <-served:
	case <-n.Done():
		err = n.Err()
	case <-ctx.Done():
		<-time.After(*drain)
	}
	end, cancel := context.WithTimeout(context.Background(), stopTime)
	defer cancel()
	return errors.Join(err, server.Shutdown(end), n.Stop(end))
}

// nodeFlags adds the flags that go straight into the member's options.
func nodeFlags(flags *flag.FlagSet) *node.Options {
	o := &node.Options{
		Cluster: "kv", Version: versionAppend, Labels: map[string]string{}, Logger: slog.Default(),
	}
	flags.DurationVar(&o.ElectionTimeout, "election-timeout", time.Second,
		"`time` after which a silent leader is given up")
	flags.DurationVar(&o.VerifyInterval, "verify", 0, "`time` between comparisons of the states")
	flags.Func("label", "`key=value` about this member, such as zone=a", func(s string) error {
		key, value, ok := strings.Cut(s, "=")
		if o.Labels[key] = value; !ok {
			return errors.New("want key=value")
		}
		return nil
	})
	flags.Func("version", "hold the group at this older `version` of the commands, so that the "+
		"program can still be rolled back", func(s string) error {
		v, err := strconv.ParseUint(s, 10, 32)
		o.Version = min(uint32(v), versionAppend)
		return err
	})
	return o
}

// expire deletes what has expired. The leader does that; if two of them do, it does no harm.
func (s *service) expire() {
	for range time.Tick(time.Second) {
		if s.node.Status().Role != node.Leader {
			continue
		}
		for _, deletion := range s.store.expired(time.Now()) {
			data, _ := json.Marshal(deletion)
			s.node.Submit(data, nil) // if it fails, the next round tries again
		}
	}
}
