package replica

import (
	"fmt"
	"iter"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a state machine from serving two starts. A member replays its log into the state machine that it is given,
// so a used one would apply commands twice, and nothing would show that its state is wrong.

// errUsedMachine names the type of the used state machine, which may be one that Options.StateMachine wraps.
func errUsedMachine(used reflect.Type) error {
	return fmt.Errorf("raft: Options.StateMachine has the state of an earlier start, and would apply commands "+
		"twice: pass a new state machine to each start, because this %v is used", used)
}

// wear says what members have done to a state machine.
type wear uint8

const (
	unworn wear = iota
	// loaded means that a start has loaded a state, as from a snapshot, and has applied nothing to it. A retry after a failed start
	// meets such a state machine, and may use it if it loads a state too.
	loaded
	worn
)

// machineRecord is what the process knows about one state machine.
type machineRecord struct {
	// user names the member that has the state machine. It is empty once all goroutines of that member have ended.
	user string
	wear wear
}

// machineKey identifies a state machine without keeping it alive. A later object at the same address has another key.
type machineKey struct {
	memory weak.Pointer[byte]
	// typ tells a struct from its first field.
	typ reflect.Type
}

// machines has a record for each state machine that a start has claimed, until the garbage collector frees that state machine.
var machines = struct {
	sync.Mutex
	records map[machineKey]*machineRecord
}{records: map[machineKey]*machineRecord{}}

// machineClaim is a replica's exclusive use of its state machine, and of those that the state machine wraps.
type machineClaim struct {
	records []*machineRecord
	// schema and checkCommand are the results of Owner.AttachMachine.
	schema       string
	checkCommand extension.CheckCommand
	// used is the type of the most worn of those state machines, or nil if all are new.
	used reflect.Type
	// needsLoad is set if the state machine is not empty, so that the start must replace its state.
	needsLoad bool
	// applier is nil until the start loads the state. loadedUpTo is its result of Given after that load.
	applier    *apply.Applier
	loadedUpTo raft.Index
}

// claimMachine fails if the state machine is in use, or if the member would apply commands to it a second time.
func (r *Replica) claimMachine() error {
	o, c := &r.opts, new(machineClaim)
	machines.Lock()
	defer machines.Unlock()
	before := unworn
	for key := range machineKeys(o.StateMachine) {
		record := recordOf(key)
		if record.user != "" {
			return fmt.Errorf("raft: Options.StateMachine is in use by %s: pass a new state machine to each member and "+
				"to each start, because this %v is shared", record.user, key.typ)
		}
		c.records = append(c.records, record)
		if record.wear > before {
			before, c.used = record.wear, key.typ
		}
	}
	if _, knowsItsIndex := o.StateMachine.(fsm.Durable); !knowsItsIndex {
		// A group may begin with the data of any state machine; see node.Options.FirstIndex. Each start of that member loads a snapshot.
		if before == worn && o.existingData() == 0 {
			return errUsedMachine(c.used)
		}
		c.needsLoad = before != unworn
	}
	for _, record := range c.records {
		record.user = fmt.Sprintf("member %s of group %s", o.ID, o.Group)
	}
	r.claim = c
	return nil
}

// recordOf returns the record of a state machine, which it creates if necessary. The caller must have locked machines.
func recordOf(key machineKey) *machineRecord {
	if machines.records[key] == nil {
		machines.records[key] = new(machineRecord)
		runtime.AddCleanup(key.memory.Value(), forgetMachine, key)
	}
	return machines.records[key]
}

func forgetMachine(key machineKey) {
	machines.Lock()
	defer machines.Unlock()
	delete(machines.records, key)
}

// noteLoad must be called once the applier has loaded the state with which the member starts, or has failed to.
func (c *machineClaim) noteLoad(a *apply.Applier) { c.applier, c.loadedUpTo = a, a.Given() }

// checkLoad returns an error if the load has left an earlier start's state in the state machine.
func (c *machineClaim) checkLoad() error {
	if c.needsLoad && c.loadedUpTo == 0 {
		return errUsedMachine(c.used)
	}
	return nil
}

// release ends the claim. Nothing may use the applier any longer.
func (c *machineClaim) release() {
	added := unworn
	if c.applier != nil && c.applier.Given() != c.loadedUpTo {
		added = worn
	} else if c.loadedUpTo > 0 {
		added = loaded
	}
	machines.Lock()
	defer machines.Unlock()
	for _, record := range c.records {
		record.user, record.wear = "", max(record.wear, added)
	}
}

var machineType = reflect.TypeFor[fsm.StateMachine]()

// machineKeys yields the keys of sm and of the state machines that it wraps, outermost first. It looks into a wrapper only after it has
// yielded that wrapper, so that it reads no memory of a running member.
//
// Only a pointer or a map has a key. Equal values of other types, and pointers to nothing, may well be separate state machines.
func machineKeys(sm fsm.StateMachine) iter.Seq[machineKey] {
	return func(yield func(machineKey) bool) {
		var seen []machineKey
		for queue := []reflect.Value{reflect.ValueOf(sm)}; len(queue) > 0; queue = queue[1:] {
			v := queue[0]
			if v.Kind() == reflect.Interface {
				v = v.Elem()
			}
			if v.Kind() == reflect.Pointer || v.Kind() == reflect.Map {
				memory := (*byte)(v.UnsafePointer())
				if (v.Kind() == reflect.Pointer && v.Type().Elem().Size() == 0) || !isGoMemory(memory) {
					continue
				}
				key := machineKey{weak.Make(memory), v.Type()}
				if slices.Contains(seen, key) {
					continue
				}
				if !yield(key) {
					return
				}
				seen = append(seen, key)
			}
			queue = append(queue, wrappedBy(v)...)
		}
	}
}

// wrappedBy returns the result of the Unwrap method of v, the state machines that v embeds, and its fields of the type
// fsm.StateMachine.
func wrappedBy(v reflect.Value) (inner []reflect.Value) {
	if v.IsValid() && v.CanInterface() {
		if wrapper, ok := reflect.TypeAssert[interface{ Unwrap() fsm.StateMachine }](v); ok {
			inner = append(inner, reflect.ValueOf(wrapper.Unwrap()))
		}
	}
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
		return inner
	}
	for field, value := range v.Fields() {
		if field.Type == machineType || (field.Anonymous && field.Type.Implements(machineType)) {
			inner = append(inner, value)
		}
	}
	return inner
}

// isGoMemory returns false for nil, and for memory from C or mmap, for which weak.Make would end the process.
func isGoMemory(p *byte) (ok bool) {
	defer func() { ok = recover() == nil }()
	runtime.AddCleanup(p, func(struct{}) {}, struct{}{}).Stop()
	return true
}
