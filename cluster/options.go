package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/node"
)

// Options say how processes find their cluster, and what its groups look like. Use the same options in all processes,
// except for Zone and Labels. Admit is required, and so is Seeds or SeedName.
type Options struct {
	// Seeds are the transport addresses of some or all processes. A majority of them must agree to
	// bootstrap the cluster. To join it later, one is enough.
	Seeds []string
	// SeedName, instead of Seeds, is a host:port whose host resolves to the addresses of all
	// processes. LookupHost resolves it. See [autopilot.Options].
	SeedName   string
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Admit decides who may join; an error refuses. See [autopilot.AdmitAll]. A process that has
	// joined may read, write and delete every group.
	Admit func(autopilot.Applicant) error
	// Bootstrap says whether processes without data may bootstrap a cluster when they find none. By default they may only on
	// one machine, see [node.BootstrapDefault], and otherwise wait until you run "raftctl bootstrap" once. With
	// [node.BootstrapIfEmpty], they bootstrap once Options.Replicas processes are running, and so do seeds that have lost their
	// disks. A process that already stores groups of a cluster never bootstraps without "raftctl bootstrap".
	Bootstrap node.BootstrapMode

	// Replicas is how many voters each group has, including the directory group, which records the cluster's processes
	// and groups. It is an odd number up to 15. Default 3. If you raise it, existing groups grow. If you lower it, they
	// keep their voters.
	Replicas int
	// DeadAfter is how long a voter must have been unusable before it is replaced, as when its process is silent or the
	// replica has failed. Allow for a reboot. Default 10 minutes.
	DeadAfter time.Duration

	// Zone names this process's failure domain, such as a rack. The voters of each group are spread over the zones.
	// Default: a zone of its own.
	Zone string
	// Labels describe this process to the others. The limits of [node.Options].Labels apply, and Zone counts as one
	// label.
	Labels map[string]string

	// KeepSlowLeader sets [node.Options].KeepSlowLeader for all groups, including the directory group.
	KeepSlowLeader bool
	// AllowOverload sets [node.Options].AllowOverload for all groups, including the directory group.
	AllowOverload bool

	// Configure, if set, is called before each replica starts, to adjust options such as o.Snapshot and
	// o.VerifyInterval. It may also lower o.Version, and wrap o.StateMachine as described at [typed.App.NewMachine].
	// Changes to o.Group, o.Peers, o.Learners and o.Bootstrap are ignored. If it sets o.Witness, the replica does not
	// start. Configure is called concurrently.
	//
	// To keep this process's states on disk, set o.State for every name, and don't wrap o.StateMachine. Each process may
	// choose for itself. To learn the choice, [Start] calls Configure once with an empty name if the program imports
	// contrib/pebblestate. To learn o.ArchiveAge, it also calls Configure for each group that has moved away, and has left
	// its entries in this process's archive.
	Configure func(name string, o *node.Options)
}

const maxReplicas = 15

func (o Options) withDefaults() Options {
	o.Replicas = cmp.Or(o.Replicas, 3)
	o.DeadAfter = cmp.Or(o.DeadAfter, 10*time.Minute)
	o.Labels = maps.Clone(o.Labels)
	return o
}

// validate checks the options, except those that package autopilot validates under the same name.
func (o *Options) validate() error {
	var errs []error
	refuse := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf("cluster: "+format, args...))
		}
	}
	refuse(len(o.Seeds) == 0 && o.SeedName == "", "Options.Seeds or SeedName must say where to look "+
		"for the cluster")
	refuse(o.Admit == nil, "Options.Admit must say who may join; see autopilot.AdmitAll")
	refuse(o.Replicas%2 != 1 || o.Replicas > maxReplicas,
		"Options.Replicas is %d; use an odd number from 1 to %d", o.Replicas, maxReplicas)
	refuse(o.DeadAfter < 0, "Options.DeadAfter is %v; it must not be negative", o.DeadAfter)
	zone, labeled := o.Labels[autopilot.ZoneLabel]
	refuse(labeled && zone != o.Zone, "Options.Labels has the zone %q; set Options.Zone instead", zone)
	return errors.Join(errs...)
}

// stateOf returns the storage that Configure sets, or nil. It returns an error if no replica could start with that storage.
// Otherwise a new cluster would start, and then fail to create any group. A program that is built without the storage engine
// is spared this call of Configure.
func (o *Options) stateOf(build *debug.BuildInfo, newMachine func() fsm.StateMachine, version uint32) (node.StateStorage, error) {
	isEngine := func(m *debug.Module) bool { return strings.HasSuffix(m.Path, "/contrib/pebblestate") }
	hasEngine := build != nil && (isEngine(&build.Main) || slices.ContainsFunc(build.Deps, isEngine))
	if o.Configure == nil || !(hasEngine || kv.HasTestEngine.Load()) {
		return nil, nil
	}
	sample := node.Options{StateMachine: newMachine(), Version: version}
	o.Configure("", &sample)
	if sample.State == nil {
		return nil, nil
	}
	m, isDirect := sample.StateMachine.(bridge.Machine)
	if !isDirect {
		return nil, errors.New("cluster: Options.Configure wraps the state machine, whose state then can't be on disk: " +
			"remove the wrapper, or leave State unset")
	}
	return sample.State, errors.Join(m.CheckOnDisk(), kv.CheckForHost(sample.State))
}
