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

	"github.com/jraft-go/jraft/autopilot"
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
		"set it to false after the first start, or with seeds always, and run raftctl bootstrap once")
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
	s := &service{store: store, running: ctx, password: os.Getenv("KV_PASSWORD")}
	return s.run(o, pilot, *clients, *drain)
}

// run starts the member, and serves at an address until the member has stopped.
func (s *service) run(
	o *node.Options, pilot *autopilot.Options, addr string, drain time.Duration,
) error {
	serving, ended := context.WithCancelCause(s.running)
	defer ended(nil)
	if err := s.launch(serving, *o, pilot); err != nil {
		return err
	}
	server := &http.Server{Addr: addr, Handler: s.handler(), ReadHeaderTimeout: requestTime}
	go func() { ended(server.ListenAndServe()) }()
	err := s.awaitMember()
	if err != nil {
		return errors.Join(err, context.Cause(serving), server.Close())
	}
	go s.expire()
	select {
	case <-s.node.Done():
		err = s.node.Err()
	case <-serving.Done():
		if s.running.Err() == nil {
			err = context.Cause(serving)
		} else {
			<-time.After(drain)
		}
	}
	end, cancel := context.WithTimeout(context.Background(), stopTime)
	defer cancel()
	return errors.Join(err, server.Shutdown(end), s.node.Stop(end))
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
