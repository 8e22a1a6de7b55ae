package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// server is one process of the sharded service. It runs replicas of some shards, and forwards requests for the others.
type server struct {
	host *node.Host
	self process
	// layout is the content of the layout file at startup.
	layout     layout
	layoutFile string

	mu     sync.RWMutex
	shards map[raft.GroupID]*shard // the shards with a replica in this process
	// routes caches, for each remote shard, the address of the process that last served it.
	routes map[raft.GroupID]string
}

type shard struct {
	node  *node.Node
	store *store
}

// serve runs a process until ctx ends or its Host fails.
func serve(ctx context.Context, args []string) (err error) {
	s := &server{shards: map[raft.GroupID]*shard{}, routes: map[raft.GroupID]string{}}
	flags := flag.NewFlagSet("shards serve", flag.ExitOnError)
	id := flags.String("id", "", "`name` of this process in the layout")
	dir := flags.String("dir", "data", "`directory` for the log and snapshots of all its shards")
	flags.StringVar(&s.layoutFile, "layout", "layout.json", "`file` that lists the processes")
	bootstrap := flags.Bool("bootstrap", false, "bootstrap the shards: for the cluster's first start only")
	secrets := flags.String("tls", "", "`directory` with tls.crt, tls.key and ca.crt")
	plain := flags.Bool("plain-raft", false, "let processes talk beyond loopback without TLS")
	plainHTTP := flags.Bool("plain-http", false, "serve HTTP beyond loopback, although this example has no HTTPS")
	attached := flags.Bool("attached", false, "stop when the standard input is closed")
	_ = flags.Parse(args)
	var warnings []string
	s.layout, warnings, err = readLayout(s.layoutFile)
	for _, w := range warnings {
		slog.Warn(s.layoutFile + ": " + w)
	}
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.layout.Processes, func(p process) bool { return string(p.ID) == *id })
	if i < 0 {
		return fmt.Errorf("--id %q is not in %s", *id, s.layoutFile)
	}
	s.self = s.layout.Processes[i]

	options := []grpctransport.Option{grpctransport.WithAdvertise(s.self.Raft)}
	if *secrets != "" {
		file := func(name string) string { return filepath.Join(*secrets, name) }
		options = append(options,
			grpctransport.WithTLSFiles(file("tls.crt"), file("tls.key"), file("ca.crt")))
	}
	if *plain {
		options = append(options, grpctransport.WithPlaintext())
	}
	transport, err := grpctransport.Listen(s.self.Raft, options...)
	if err != nil {
		return err
	}
	defer transport.Close()
	s.host, err = node.NewHost(
		node.HostOptions{ID: s.self.ID, Cluster: "shards", Dir: *dir, Transport: transport})
	if err != nil {
		return err
	}
	// Open the HTTP port only after the shards have started. Until then, other processes that forward a request here
	// fail to connect, and try elsewhere.
	var web *service.Server
	if err = s.startShards(ctx, *bootstrap); err == nil {
		web, err = (&service.Config{Name: "shards", HTTP: s.self.HTTP, PlainHTTP: *plainHTTP,
			Authorize: authorize, RequestTimeout: requestTime}).ListenHTTP()
	}
	if err != nil {
		return errors.Join(err, s.host.Stop(context.Background()))
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if *attached {
		go func() { _, _ = io.Copy(io.Discard, os.Stdin); stop() }()
	}
	web.HandleAdmin(s.admin)
	return web.Serve(ctx, s.host, s.handler())
}

// startShards starts the replicas that are on disk. If there are none and bootstrap is set, it creates this process's
// initial replicas. A process that has any replica never bootstraps, because it could create a second copy of a shard
// that was moved to other processes.
func (s *server) startShards(ctx context.Context, bootstrap bool) error {
	var all []node.Options
	for g := range s.host.Stored() {
		all = append(all, node.Options{Group: g})
	}
	if bootstrap && len(all) == 0 {
		if err := s.checkFirstStart(ctx); err != nil {
			return err
		}
		for i := range s.layout.Shards {
			peers := s.layout.founders(i)
			if slices.Contains(peers, raft.Peer{ID: s.self.ID, Addr: s.self.Raft}) {
				all = append(all,
					node.Options{Group: s.layout.group(i), Peers: peers, Bootstrap: node.BootstrapIfEmpty})
			}
		}
	}
	for _, o := range all {
		if _, err := s.startShard(o); errors.Is(err, raft.ErrCorrupt) {
			slog.Error("a replica is damaged: move it to another process with raftctl move-replica",
				"error", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// startShard starts a replica: a new one, one on disk, or one that an operator moves here.
func (s *server) startShard(o node.Options) (*node.Node, error) {
	state := &store{values: values{}}
	o.StateMachine = state
	// With this label, the status page of a shard links to the pages of its other members.
	o.Labels = map[string]string{admin.URLLabel: "http://" + s.self.HTTP + "/raft"}
	n, err := s.host.Start(o)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shards[o.Group] = &shard{n, state}
	return n, nil
}

// forgetShard frees the state of a replica that has moved away.
func (s *server) forgetShard(g raft.GroupID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.shards, g)
	return nil
}

// local returns this process's replica of a shard. It returns nil if there is none, or if the replica is not a voter
// because it is being added or removed.
func (s *server) local(g raft.GroupID) *shard {
	s.mu.RLock()
	defer s.mu.RUnlock()
	sh := s.shards[g]
	if sh == nil {
		return nil
	}
	if status := sh.node.Status(); status.Removed || !status.Configuration.IsVoter(s.self.ID) {
		return nil
	}
	return sh
}
