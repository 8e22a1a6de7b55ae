// Command controller operates a group from outside, with admin.Client. It replaces a dead voter, or restarts all members in turn:
//
//	PASSWORD=secret controller --addr https://10.0.0.1:8080/raft --ca ca.crt --machines ./machines.sh replace
//	PASSWORD=secret controller --addr https://10.0.0.1:8080/raft --ca ca.crt --machines ./machines.sh restart
//
// You supply the program that --machines names, because only you know your platform. It is called in three ways:
//
//	create PEERS   starts a member with a new ID, an empty directory and those peers, and prints its ID=HOST:PORT
//	delete ID      deletes the machine of a member
//	restart ID     restarts a member, and returns only after its old process has ended
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// machines creates, deletes and restarts the members' machines.
type machines interface {
	create(ctx context.Context, members []admin.Member) (raft.Peer, error)
	delete(ctx context.Context, id raft.PeerID) error
	restart(ctx context.Context, id raft.PeerID) error
}

func newClient(addrs []string, caFile, password string) (*admin.Client, error) {
	// readme:begin
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(ca)
	c := &admin.Client{
		Addrs:     addrs, // such as https://10.0.0.1:8080/raft
		Password:  password,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}},
	}
	// readme:end
	return c, nil
}

// replaceDeadVoter replaces one full voter that has been silent for ten minutes, if there is one.
func replaceDeadVoter(ctx context.Context, c *admin.Client, machines machines) error {
	// readme:begin
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	for _, m := range s.Members {
		isDead := m.State == "silent" && m.LastHeard != nil && *m.LastHeard > 10*time.Minute
		if !isDead || m.Learner || m.Priority == raft.Witness {
			continue
		}
		peer, err := machines.create(ctx, s.Members)
		if err != nil {
			return err
		}
		peer.Priority = m.Priority
		err = c.ChangePeers(ctx, node.Add(peer), node.Remove(m.ID), node.IfIndex(s.ConfigurationIndex))
		if err == nil {
			return machines.delete(ctx, m.ID)
		}
		if raft.OutcomeOf(err) == raft.NotAppended { // Otherwise the new member may be a voter.
			return errors.Join(err, machines.delete(ctx, peer.ID))
		}
		return err
	}
	// readme:end
	return nil
}

// restartAll restarts one member at a time. A leader that is stopped transfers its leadership first.
func restartAll(ctx context.Context, c *admin.Client, machines machines) error {
	// readme:begin
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	for _, m := range s.Members {
		if err := c.WaitHealthy(ctx, 1); err != nil {
			return err
		}
		if err := machines.restart(ctx, m.ID); err != nil {
			return err
		}
	}
	return c.WaitHealthy(ctx, 1)
	// readme:end
}

// script is the program that --machines names.
type script string

func (s script) run(ctx context.Context, args ...string) (string, error) {
	command := exec.CommandContext(ctx, string(s), args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w", command, err)
	}
	return string(out), nil
}

func (s script) create(ctx context.Context, members []admin.Member) (raft.Peer, error) {
	var list []string
	for _, m := range members {
		if !m.Learner {
			list = append(list, string(m.ID)+"="+m.Addr)
		}
	}
	out, err := s.run(ctx, "create", strings.Join(list, ","))
	if err != nil {
		return raft.Peer{}, err
	}
	peers, err := raft.ParsePeers(strings.TrimSpace(out))
	if err != nil || len(peers) != 1 {
		return raft.Peer{}, fmt.Errorf("%s create has printed %q, and not ID=HOST:PORT", s, out)
	}
	return peers[0], nil
}

func (s script) delete(ctx context.Context, id raft.PeerID) error {
	_, err := s.run(ctx, "delete", string(id))
	return err
}

func (s script) restart(ctx context.Context, id raft.PeerID) error {
	_, err := s.run(ctx, "restart", string(id))
	return err
}

func main() {
	addrs := flag.String("addr", "", "the admin URLs of members, with commas")
	ca := flag.String("ca", "ca.crt", "the certificate of the members' authority")
	program := flag.String("machines", "./machines.sh", "the program that creates, deletes and restarts machines")
	flag.Parse()
	tasks := map[string]func(context.Context, *admin.Client, machines) error{"replace": replaceDeadVoter, "restart": restartAll}
	task := tasks[flag.Arg(0)]
	if task == nil || flag.NArg() != 1 {
		log.Fatal("usage: controller [flags] replace|restart")
	}
	c, err := newClient(strings.Split(*addrs, ","), *ca, os.Getenv("PASSWORD"))
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	err = task(ctx, c, script(*program))
	cancel()
	if err != nil {
		log.Fatal(err)
	}
}
