package matrix

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// layer is the part of the library that runs on each machine.
type layer uint

const (
	// nodes are plain members of one group.
	nodes layer = 1 << iota
	// pilots are members of one group with the autopilot.
	pilots
	// hosts run three groups, whose replicas package placement moves.
	hosts
	// clusters are the processes of a cluster with three groups.
	clusters

	allLayers = nodes | pilots | hosts | clusters
)

// storage says where a member keeps its log and its state.
type storage int

const (
	// defaultStorage is the segment log, and a state in memory.
	defaultStorage storage = iota
	boltLog
	stateOnDisk
)

// timing says when a condition begins and ends.
type timing int

const (
	// throughout begins before the operation, and lasts until the operation has succeeded or has missed its bound.
	throughout timing = iota
	// beginsDuring begins when a new member has copied its first snapshot, and has not yet restored it.
	beginsDuring
	// endsDuring begins before the operation, and ends while the first attempt waits.
	endsDuring
)

// setup is the third dimension of the table, beside the operations and the conditions.
type setup struct {
	name    string
	layer   layer
	voters  int
	storage storage
	timing  timing
	// operations and conditions are regular expressions that choose among the rows. A condition's name includes its role.
	// The empty string chooses all rows.
	operations, conditions string
}

const (
	machineFaults = `none|saturated|(full|no-space|hung|deaf|mute|dead)@.*`
	// blockingFaults can make an operation wait.
	blockingFaults = `saturated|(full|hung|deaf)@newcomer|full@voters|(full|dead)@bystander`
	diskFaults     = `none|saturated|(full|hung|dead)@.*|deaf@newcomer`
)

// The first four setups play all rows. Each of the others differs from one of them in one respect, and plays the rows on
// which that difference has a bearing.
var setups = []setup{
	{name: "node", layer: nodes, voters: 3},
	{name: "pilot", layer: pilots, voters: 3},
	{name: "hosts", layer: hosts, voters: 3},
	{name: "cluster", layer: clusters, voters: 3},

	{name: "node-five", layer: nodes, voters: 5, operations: "remove|replace|replace-dead|rebuild", conditions: machineFaults},
	{name: "pilot-five", layer: pilots, voters: 5, operations: "replace-dead|replace-dead-late|leave", conditions: machineFaults},
	{name: "hosts-five", layer: hosts, voters: 5, operations: "replace-dead", conditions: machineFaults},
	{name: "cluster-five", layer: clusters, voters: 5, operations: "replace-dead|drain-dead", conditions: machineFaults},

	{name: "node-bolt", layer: nodes, voters: 3, storage: boltLog, conditions: `none|full@.*|dead@bystander|damaged@.*`},

	{name: "node-disk", layer: nodes, voters: 3, storage: stateOnDisk,
		operations: "replace|replace-dead|rebuild|restart|backup|restore", conditions: diskFaults},
	{name: "pilot-disk", layer: pilots, voters: 3, storage: stateOnDisk, operations: "replace-dead|leave", conditions: diskFaults},
	{name: "cluster-disk", layer: clusters, voters: 3, storage: stateOnDisk,
		operations: "replace-dead|drain-dead|drain|restart", conditions: diskFaults},

	// ChangePeers does not wait for the restore, so only a condition that begins at once falls into the operation.
	{name: "node-begins", layer: nodes, voters: 3, timing: beginsDuring, operations: "replace|replace-dead",
		conditions: `saturated|(no-space|hung|deaf|mute|dead)@.*`},
	{name: "pilot-begins", layer: pilots, voters: 3, timing: beginsDuring, operations: "replace-dead|leave",
		conditions: machineFaults + `|restarted@.*`},
	{name: "hosts-begins", layer: hosts, voters: 3, timing: beginsDuring, operations: "replace-dead|drain",
		conditions: machineFaults + `|restarted@.*`},
	{name: "cluster-begins", layer: clusters, voters: 3, timing: beginsDuring, operations: "replace-dead|drain",
		conditions: machineFaults + `|restarted@.*`},

	{name: "node-ends", layer: nodes, voters: 3, timing: endsDuring, operations: "replace|replace-dead|restore", conditions: blockingFaults},
	{name: "pilot-ends", layer: pilots, voters: 3, timing: endsDuring, operations: "replace-dead|leave", conditions: blockingFaults},
	{name: "hosts-ends", layer: hosts, voters: 3, timing: endsDuring, operations: "replace-dead|move", conditions: blockingFaults},
	{name: "cluster-ends", layer: clusters, voters: 3, timing: endsDuring, operations: "replace-dead|drain", conditions: blockingFaults},
}

type cell struct {
	setup     *setup
	operation *operation
	condition *condition
	role      role
}

func (c cell) name() string { return c.setup.name + "/" + c.operation.name + "/" + c.conditionName() }

func (c cell) conditionName() string {
	return strings.TrimSuffix(c.condition.name+"@"+string(c.role), "@")
}

// exists reports whether the operation has a machine in the cell's role, and whether the condition fits the cell.
func (c cell) exists() bool {
	op := c.operation
	switch {
	case op.layers&c.setup.layer == 0:
		return false
	case c.role == onSubject && op.subject != follower:
		return false
	case c.role == onNewcomer && op.joins == 0 && op.subject != emptied:
		return false
	}
	return c.condition.fits == nil || c.condition.fits(c)
}

var allCells = sync.OnceValue(func() (all []cell) {
	for i := range setups {
		all = append(all, setups[i].cells()...)
	}
	return all
})

func (s *setup) cells() (all []cell) {
	hasOperation, hasCondition := chooser(s.operations), chooser(s.conditions)
	for i := range operations {
		for j := range conditions {
			roles := conditions[j].roles
			if roles == nil {
				roles = []role{""}
			}
			for _, r := range roles {
				c := cell{s, &operations[i], &conditions[j], r}
				if c.exists() && hasOperation(c.operation.name) && hasCondition(c.conditionName()) {
					all = append(all, c)
				}
			}
		}
	}
	return all
}

// chooser returns a function that matches whole names against pattern. The empty pattern matches every name.
func chooser(pattern string) func(name string) bool {
	whole := regexp.MustCompile("^(" + pattern + ")$")
	return func(name string) bool { return pattern == "" || whole.MatchString(name) }
}

func cellsMatching(pattern string) []cell {
	chosen := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(allCells()), func(c cell) bool { return !chosen.MatchString(c.name()) })
}
