package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"text/tabwriter"

	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/raft"
)

// group is the HTTP addresses of members.
type group []string

// ask sends a request to one member after the other, until one answers. Retrying is safe because membership changes
// are idempotent.
func (g group) ask(ctx context.Context, method, path string, answer any) error {
	var errs []error
	for _, addr := range g {
		_, err := service.Do(ctx, http.DefaultClient, method, addr, path, answer)
		if err == nil || errors.Is(err, service.ErrFinal) {
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return errors.Join(errs...)
}

// only narrows the address list g to the member with the given id. If the map has no address for that member, the
// address is taken from the group's status.
func (g group) only(ctx context.Context, id raft.PeerID, named map[raft.PeerID]string) (
	group, error,
) {
	if addr, ok := named[id]; ok {
		return group{addr}, nil
	}
	s, err := g.status(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range s.Members {
		if m.ID == id {
			return group{m.HTTP}, nil
		}
	}
	return nil, fmt.Errorf("--from is %q, which is not a member: see counter members", id)
}

func (g group) add(ctx context.Context, delta int64) error {
	ctx, cancel := context.WithTimeout(ctx, 5*service.RequestTimeout)
	defer cancel()
	total, err := service.NewClient(g...).Add(ctx, delta)
	if err == nil {
		fmt.Println(total)
	}
	return err
}

func (g group) get(ctx context.Context) error {
	var total int64
	err := g.ask(ctx, http.MethodGet, "/get", &total)
	if err == nil {
		fmt.Println(total)
	}
	return err
}

func (g group) transfer(ctx context.Context, id string) error {
	var leader string
	err := g.ask(ctx, http.MethodPost, "/transfer?to="+url.QueryEscape(id), &leader)
	if err == nil {
		fmt.Println(leader, "leads")
	}
	return err
}

// change changes the membership, and prints the new one.
func (g group) change(ctx context.Context, kind, member string) error {
	var status service.Status
	path := "/members?" + url.Values{kind: {member}}.Encode()
	if err := g.ask(ctx, http.MethodPost, path, &status); err != nil {
		return err
	}
	return g.printMembers(ctx)
}

// printMembers prints the members as the leader sees them, or as another member does if there is no leader.
func (g group) printMembers(ctx context.Context) error {
	s, err := g.status(ctx)
	if err != nil {
		return err
	}
	for _, m := range s.Members {
		if m.ID == s.Leader && m.ID != s.ID {
			if leader, err := (group{m.HTTP}).status(ctx); err == nil {
				s = leader
			}
			break
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tROLE\tADDRESS\tCLIENTS\tLOG ON DISK")
	for _, m := range s.Members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", m.ID, role(m, s.Leader), m.Addr, m.HTTP, upTo(m.Match))
	}
	return w.Flush()
}

// status returns the status of the first member that knows a leader, or else of the last member that answers.
func (g group) status(ctx context.Context) (status service.Status, err error) {
	for i := range g {
		var s service.Status
		if e := g[i:i+1].ask(ctx, http.MethodGet, "/status", &s); e != nil {
			err = errors.Join(err, e)
			continue
		}
		status = s
		if s.Leader != "" {
			break
		}
	}
	if status.ID != "" {
		err = nil
	}
	return status, err
}

func role(m service.Member, leader raft.PeerID) string {
	switch {
	case m.ID == leader:
		return "leader"
	case m.Vote:
		return "voter"
	}
	return "learner"
}

func upTo(i raft.Index) string {
	if i == 0 {
		return "unknown"
	}
	return fmt.Sprint("up to entry ", i)
}
