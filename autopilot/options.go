package autopilot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Keys of node.Options.Labels that guide the choice of voters.
const (
	// ZoneLabel names the member's failure domain. Votes are spread over zones as evenly as possible.
	ZoneLabel = policy.ZoneLabel
	// RankLabel is the key of a label with an integer value, by default 0. If zones and priorities don't decide, the
	// members with the lowest values become voters. Give high values to the machines that you remove first when scaling
	// down.
	RankLabel = policy.RankLabel
	// LearnerLabel, with the value "true", keeps a learner from being promoted.
	LearnerLabel = policy.LearnerLabel
)

// Options configure how members find their group, and how the autopilot manages its membership. Use the same options on
// every machine. If neither Seeds nor SeedName is set, the initial members come from node.Options.Peers, and new
// machines don't join automatically.
type Options struct {
	// Seeds are the transport addresses of some or all machines; each must belong to a single machine. A majority of
	// them must agree to bootstrap the group. To join the group later, one seed is enough.
	//
	// An empty machine trusts only its own seeds and the leader that they name, and a machine with another group's data
	// is refused. Members may restart at other addresses, as long as one seed still leads to the group. The transport
	// must carry transport.JoinRequest, as all built-in ones do, except that for sofa-jraft.
	Seeds []string
	// SeedName is an alternative to Seeds: a host:port whose host resolves to all machines, ready or not. Bootstrapping
	// the group needs at least Expect machines, and all machines must agree.
	SeedName string
	// LookupHost resolves SeedName, and must return when its context ends. Default: that of [net.DefaultResolver].
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Expect is the number of machines that bootstrap the group as its initial voters. If it is 0, this machine only
	// joins an existing group. Bootstrapping takes at least four election timeouts.
	//
	// Machines bootstrap by themselves only if node.Options.Bootstrap allows it, which by default it does only on one machine;
	// see [node.BootstrapDefault]. Otherwise call [Pilot.Bootstrap] once to create the group.
	Expect int
	// Admit decides whether a machine may bootstrap the group, join it, or change its address. Return an error to
	// reject the machine. Admit is required if Seeds or SeedName is set. Every machine calls it, often and
	// concurrently, for requests from senders that it does not know as members. It must not block, because the sender
	// waits for it.
	Admit func(Applicant) error

	// Voters is how many voters the group should have, an odd number up to 15. The other members are
	// learners. One of the voters may be a witness, see node.Options.Witness. Default 3.
	Voters int
	// StableAfter is how long a learner must have been healthy to be promoted. Default: ten election
	// timeouts.
	//
	// There is one exception, because a learner never catches up while commands take all of the group's time. If a voter is
	// dead and no other change is due, its vote goes to a learner that has received entries for StableAfter, and has had no
	// problem other than being behind. That includes the vote of a dead voter that the leader had to remove first.
	StableAfter time.Duration
	// DeadAfter is how long a member must have been silent to be replaced or removed. Allow for a
	// reboot. Default: nobody is ever removed.
	DeadAfter time.Duration
}

// Applicant describes a machine that asks to bootstrap or join the group, or to change its address. [Options].Admit
// accepts or rejects it.
type Applicant struct {
	ID   raft.PeerID // proven by a certificate if the transport uses TLS; otherwise only claimed
	Addr string      // the address that the machine claims to have
	// Removed is true if the applicant claims to have a log, but is no longer in the configuration. It is set only on
	// the leader, which has the final say on admission.
	//
	// Admit can readmit members that the autopilot removed, but not those that an operator removed. The group
	// remembers the last 128 members that the autopilot removed, and earlier ones stay out. So does a member that was
	// removed while the disks were full, if all members restarted before they had room.
	Removed bool
}

// AdmitAll is an [Options].Admit that accepts every machine, even one that the autopilot has removed as dead. Use it
// only if mutual TLS or a firewall keeps untrusted machines out.
func AdmitAll(Applicant) error { return nil }

const (
	maxVoters = 15
	maxSeeds  = raft.MaxMembers
)

func (o *Options) joins() bool { return len(o.Seeds) > 0 || o.SeedName != "" }

func (o Options) withDefaults(member *node.Options) Options {
	o.Seeds = slices.Compact(slices.Sorted(slices.Values(o.Seeds)))
	o.Voters = cmp.Or(o.Voters, 3)
	o.StableAfter = cmp.Or(o.StableAfter, 10*electionTimeout(member))
	if member.Bootstrap == node.BootstrapNever && (!o.joins() || o.Expect < 0 || o.Expect > o.Voters) {
		// Automatic bootstrapping is off, so reset an invalid Expect instead of rejecting it.
		o.Expect = 0
	}
	return o
}

func electionTimeout(o *node.Options) time.Duration {
	return min(cmp.Or(o.ElectionTimeout, time.Second), health.MaxTimeout)
}

func (o *Options) validate(member *node.Options) error {
	var errs []error
	refuse := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf("autopilot: "+format, args...))
		}
	}
	refuse(o.Voters%2 != 1 || o.Voters > maxVoters, "Voters is %d; use an odd number from 1 to %d",
		o.Voters, maxVoters)
	refuse(o.Expect < 0 || o.Expect > o.Voters, "Expect is %d; use a number from 0 to Voters (%d)",
		o.Expect, o.Voters)
	refuse(o.StableAfter < 0 || o.DeadAfter < 0, "StableAfter and DeadAfter must not be negative")
	refuse(member.Witness && o.Voters < 3,
		"Voters is %d, but a witness needs two full voters beside it", o.Voters)
	_, err := strconv.ParseInt(cmp.Or(member.Labels[RankLabel], "0"), 10, 32)
	refuse(err != nil, "the label %q must be an integer: %v", RankLabel, err)
	if !o.joins() {
		refuse(o.Expect > 0, "Expect needs Seeds or SeedName")
		return errors.Join(errs...)
	}
	refuse(len(o.Seeds) > 0 && o.SeedName != "", "set Seeds or SeedName, not both")
	refuse(len(o.Seeds) > maxSeeds, "there are %d Seeds, the limit is %d", len(o.Seeds), maxSeeds)
	refuse(o.Admit == nil, "Admit must say who may join; see AdmitAll")
	refuse(len(member.Peers)+len(member.Learners) > 0,
		"the seeds choose the first members: leave node.Options.Peers and Learners empty")
	refuse(member.Dir == "", "node.Options.Dir is required, to record the bootstrap")
	check := address.Check
	if t, ok := member.Transport.(interface{ CheckAddr(string) error }); ok {
		check = t.CheckAddr
	}
	for _, addr := range o.Seeds {
		err = check(addr)
		refuse(err != nil, "Seeds: %q: %v", addr, err)
	}
	err = check(member.Transport.Addr())
	refuse(err != nil, "others must be able to dial the transport's address: %v", err)
	if o.SeedName != "" {
		err = o.checkSeedName(check)
		refuse(err != nil, "SeedName: %q: %v", o.SeedName, err)
	}
	return errors.Join(errs...)
}

// checkSeedName checks the syntax of o.SeedName, and uses the callback to validate the port. With a custom LookupHost,
// any host name is allowed.
func (o *Options) checkSeedName(check func(addr string) error) error {
	host, port, err := net.SplitHostPort(o.SeedName)
	if err != nil || host == "" {
		return errors.New("need host:port")
	}
	if err := check(net.JoinHostPort("seed", port)); err != nil || o.LookupHost != nil {
		return err
	}
	return address.CheckHost(host)
}

// seedAddrs returns the seeds as the options give them, without a lookup.
func (o *Options) seedAddrs() []string {
	if o.SeedName != "" {
		return []string{o.SeedName}
	}
	return o.Seeds
}

// seeds returns the addresses of the seeds now.
func (o *Options) seeds(ctx context.Context) (list []string, err error) {
	if o.SeedName == "" {
		return o.Seeds, nil
	}
	name, port, _ := net.SplitHostPort(o.SeedName) // validate has already checked the syntax
	lookup := o.LookupHost
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	hosts, err := lookup(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(hosts) > maxSeeds {
		return nil, fmt.Errorf("%s has %d addresses, the limit is %d", name, len(hosts), maxSeeds)
	}
	for _, host := range hosts {
		list = append(list, net.JoinHostPort(host, port))
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}
