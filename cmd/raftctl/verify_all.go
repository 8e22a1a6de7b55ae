package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// comparedAtOnce is how many groups "raftctl verify" compares at a time. Each comparison reads a whole state on every member.
const comparedAtOnce = 4

// groupVerification is the result of "raftctl verify" for one of many groups.
type groupVerification struct {
	Group raft.GroupID `json:"group"`
	verification
	// Error says why the group was not compared at all.
	Error string `json:"error,omitempty"`
}

// groupFinder returns a client for the replicas of a group.
type groupFinder func(raft.GroupID) (*remote.Client, error)

// groupsToVerify lists the groups of a cluster, or of Hosts.
func (t *tool) groupsToVerify(ctx context.Context) (names []raft.GroupID, _ groupFinder, _ error) {
	if cluster := t.FindCluster(ctx); cluster != nil {
		list, err := cluster.Groups(ctx, url.Values{})
		if err == nil && !list.Quorum {
			fmt.Fprintln(t.Messages, "warning: the directory has no quorum, so the newest groups may be left out")
		}
		unavailable := map[raft.GroupID]bool{}
		for _, g := range list.Groups {
			if remote.Serves(g) {
				names = append(names, raft.GroupID(g.Name))
				unavailable[raft.GroupID(g.Name)] = g.State == health.Unavailable
			}
		}
		return names, func(name raft.GroupID) (*remote.Client, error) {
			if unavailable[name] {
				return nil, errors.New("the group is unavailable")
			}
			// The replicas may have moved while the earlier groups were compared.
			g, err := cluster.Lookup(ctx, string(name))
			return cluster.ReplicasOf(g), err
		}, err
	}
	v, err := t.LookAtHosts(ctx)
	if err != nil {
		return nil, nil, err
	}
	if unheard, mayHide := v.Unheard(); mayHide {
		fmt.Fprintf(t.Messages, "warning: %s did not answer or were not named, so groups may be left out\n", cli.Printable(unheard))
	}
	for _, g := range v.Groups {
		names = append(names, g.Group)
	}
	clients, err := t.ClientsOf(v, names)
	return names, func(id raft.GroupID) (*remote.Client, error) { return clients[id], nil }, err
}

// verifyAll compares the members of every group. A failure in one group does not stop the others.
func (t *tool) verifyAll(ctx context.Context) error {
	names, find, err := t.groupsToVerify(ctx)
	if err != nil {
		return err
	}
	var done atomic.Int64
	stop := t.ShowProgress(ctx, func(context.Context) string {
		return fmt.Sprintf("compared %d of %s", done.Load(), cli.CountGroups(len(names)))
	})
	var calls sync.WaitGroup
	results, turns := make([]groupVerification, len(names)), make(chan struct{}, comparedAtOnce)
	for i, name := range names {
		turns <- struct{}{}
		calls.Go(func() {
			results[i] = verifyInTurn(ctx, name, find)
			done.Add(1)
			<-turns
		})
	}
	calls.Wait()
	stop()
	return t.printVerifications(results)
}

// verifyInTurn gives a group half of the remaining time, so that groups which hang leave time for the others.
func verifyInTurn(ctx context.Context, name raft.GroupID, find groupFinder) groupVerification {
	result := groupVerification{Group: name}
	c, err := find(name)
	if err == nil {
		result.verification, _, err = compareStates(ctx, c.WithDeadline(time.Now().Add(time.Until(c.Deadline())/2)))
	}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}

// printVerifications prints a line for each group that is not known to be equal, and returns the gravest failure.
func (t *tool) printVerifications(results []groupVerification) error {
	var lines []string
	var gravest error
	for _, r := range results {
		text, err := strings.ReplaceAll(r.String(), "\n", "; "), r.check()
		if r.Error != "" {
			text = "not compared: " + r.Error
			err = cli.Failed(errors.New("not all groups were compared"), "see raftctl members, then repeat the command")
		}
		if err == nil {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s: %s", r.Group, text))
		if gravest == nil || cli.InContext(err).Code > cli.InContext(gravest).Code {
			gravest = err
		}
	}
	lines = append(lines, fmt.Sprintf("all members are equal in %d of %s", len(results)-len(lines), cli.CountGroups(len(results))))
	return errors.Join(t.Print(map[string][]groupVerification{"groups": results}, strings.Join(lines, "\n")), gravest)
}
