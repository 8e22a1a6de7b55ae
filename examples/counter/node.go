package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/jraft-go/jraft/examples/counter/demo"
	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// runNode runs one member of a group until Ctrl-C.
func runNode(ctx context.Context, args []string) error {
	o := service.Options{Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	flags := flag.NewFlagSet("counter node", flag.ExitOnError)
	flags.StringVar(&o.ID, "id", "", "`name` of the member")
	flags.StringVar(&o.Addr, "addr", "",
		"`host:port` for other members (default: as in --peers); clients use the port 1000 above")
	flags.StringVar(&o.Dir, "dir", "",
		"`directory` for data (default: jraft-counter/ID in your cache directory)")
	peers := flags.String("peers", defaultPeers, "the first `members`, the same list on all of them")
	join := flags.Bool("join", false, "the group exists already: wait to be added to it")
	flags.BoolVar(&o.Bootstrap, "bootstrap", false, "create a group on several machines; give this to one member, at its first start")
	secure := flags.Bool("tls", false,
		"authenticate members with TLS; certificates are created in the directory tls beside --dir")
	plain := flags.Bool("plain-raft", false, "let members talk beyond loopback without TLS")
	child := flags.Bool("child", false, "stop when stdin is closed (used by the demonstration)")
	flags.Func("http", "`id=host:port,...` where members serve clients, if not 1000 above their port",
		func(list string) (err error) {
			o.HTTP, err = raft.ParsePeers(list)
			return err
		})
	tuningFlags(flags, &o.ElectionTimeout, &o.SnapshotEvery)
	_ = flags.Parse(args)

	first, err := raft.ParsePeers(*peers)
	if err != nil {
		return err
	}
	if !*join {
		o.Peers = first
	}
	for _, p := range first {
		if p.ID == raft.PeerID(o.ID) && o.Addr == "" {
			o.Addr = p.Addr
		}
	}
	if o.ID == "" || o.Addr == "" {
		return errors.New("need --id of a member in --peers; or for a new one --join, --id and --addr")
	}
	if o.Dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return fmt.Errorf("need --dir: %w", err)
		}
		o.Dir = filepath.Join(cache, "jraft-counter", url.QueryEscape(o.ID))
	}
	if *secure {
		own, err := makeCertificate(filepath.Join(filepath.Dir(o.Dir), "tls"), o.ID, o.Addr)
		if err != nil {
			return err
		}
		o.TLS = grpctransport.WithTLSFiles(filepath.Join(own, "tls.crt"), filepath.Join(own, "tls.key"), filepath.Join(own, "ca.crt"))
	} else if *plain {
		o.TLS = grpctransport.WithPlaintext()
	}
	if *child {
		// Ctrl-C in a terminal reaches both the demonstration and its members. Ignore it, because the demonstration
		// stops the members itself.
		signal.Ignore(os.Interrupt)
		var stop context.CancelFunc
		ctx, stop = context.WithCancel(ctx)
		links := &demo.Links{}
		o.Dial = links.Dial
		go func() {
			links.Follow(os.Stdin)
			stop()
		}()
	}
	fmt.Printf("%s: address for members %s, for clients http://%s; data in %s\n",
		o.ID, o.Addr, o.HTTPAddr(raft.Peer{ID: raft.PeerID(o.ID), Addr: o.Addr}), o.Dir)
	return service.Run(ctx, o)
}
