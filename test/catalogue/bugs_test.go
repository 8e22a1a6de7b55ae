package catalogue

import "slices"

// bug names a mistake that is planted in a state machine.
type bug string

const (
	correct bug = "correct"

	// These bugs are in the rules, so every style can have them.
	readsClock    bug = "clock"
	expiresSoon   bug = "clock-second"
	expiresLate   bug = "clock-month"
	readsZone     bug = "zone"
	drawsNumber   bug = "random"
	listsMapOrder bug = "map-order"
	sharesGlobal  bug = "global"
	omitsField    bug = "unsaved-field"
	miscounts     bug = "wrong-result"
	waitsForNode  bug = "waits"

	// Package typed rules these bugs out.
	changesEntry    bug = "changes-entry"
	changesResult   bug = "changes-result"
	unrepeatable    bug = "session-result"
	savesClock      bug = "snapshot-clock"
	savesNumber     bug = "snapshot-random"
	savesMapOrder   bug = "snapshot-order"
	savesLiveState  bug = "live-saver"
	keepsOldState   bug = "restore-keeps"
	dependsOnBatch  bug = "batch"
	digestsLocal    bug = "digest"
	misnamesFile    bug = "file-name"
	skipsIndex      bug = "index-refused"
	restoresNoIndex bug = "index-restored"
	storesNoRestore bug = "restore-unstored"
	readsRealDate   bug = "real-date"
	commitsTwice    bug = "two-transactions"

	// Only a typed application can have these bugs.
	queryWrites  bug = "query-writes"
	queryForgets bug = "query-unsaved"
	forgetsSet   bug = "lost-change"
	failsHalfway bug = "change-then-error"
	staleMap     bug = "stale-rebuild"
	panics       bug = "panic"
)

var (
	ruleBugs = []bug{readsClock, expiresSoon, expiresLate, readsZone, drawsNumber, listsMapOrder, sharesGlobal, omitsField,
		miscounts, waitsForNode}
	plainBugs = slices.Concat(ruleBugs, []bug{changesEntry, changesResult, unrepeatable, savesLiveState, keepsOldState})
	// lineBugs are those of a snapshot in the format of [rules.encode].
	lineBugs  = []bug{savesClock, savesNumber, savesMapOrder}
	diskBugs  = []bug{skipsIndex, restoresNoIndex, readsRealDate, commitsTwice}
	typedBugs = slices.Concat(ruleBugs, []bug{queryWrites, queryForgets, forgetsSet, staleMap})
)

// These phrases are the causes that rafttest names.
const (
	clockCause    = "depend on the clock"
	chanceCause   = "not on the order of a map"
	sharedCause   = "has the state of an earlier one"
	lossCause     = "The snapshot lacks a part of the state"
	snapshotCause = "Snapshot must not change the state"
	indexCause    = "Store the index of each entry"
	unknownCause  = "No replay of the log shows that"
)

// causes has, for each bug, the phrases of which its message must contain at least one. The message must contain no
// phrase of another bug.
var causes = map[bug][]string{
	readsClock:    {clockCause},
	expiresSoon:   {clockCause},
	expiresLate:   {clockCause},
	readsZone:     {"depend on the zone"},
	drawsNumber:   {chanceCause},
	listsMapOrder: {chanceCause},
	sharesGlobal:  {chanceCause, sharedCause},
	omitsField:    {lossCause},
	miscounts:     {"the model says"},
	waitsForNode:  {"must not wait", "has waited for a mutex"},

	changesEntry:    {"has changed the data of entry"},
	changesResult:   {"let Apply return a copy"},
	unrepeatable:    {"If the command is retried with a key"},
	savesClock:      {snapshotCause},
	savesNumber:     {snapshotCause},
	savesMapOrder:   {snapshotCause},
	savesLiveState:  {"The Saver writes while Apply continues"},
	keepsOldState:   {"Restore must replace the whole state"},
	dependsOnBatch:  {"as if each command came alone"},
	digestsLocal:    {"Node.Verify would say"},
	misnamesFile:    {"is not a clean relative path"},
	skipsIndex:      {indexCause},
	restoresNoIndex: {indexCause},
	storesNoRestore: {"Restore must store the new state"},
	readsRealDate:   {clockCause},
	commitsTwice:    {"in the same transaction"},

	queryWrites:  {"So it must change nothing"},
	queryForgets: {lossCause},
	forgetsSet:   {"the change is lost"},
	failsHalfway: {"The change stays"},
	staleMap:     {"differs from what typed.Rebuild makes"},
	panics:       {"Correct the command"},
}

// isPromised reports whether the manual says that a check finds a bug in a style.
func isPromised(s *style, b bug, c check) bool {
	simulates := c.kind == "Simulate"
	switch b {
	case savesClock, savesNumber, savesMapOrder:
		// WithState allows equal states to be saved differently.
		return !c.withState
	case queryForgets:
		return !c.withState && !simulates
	case staleMap:
		return !c.withState
	case expiresLate:
		// The replay decades later is skipped while goroutines of the state machine run.
		return !s.hasGoroutine
	case expiresSoon:
		// The times of simulated entries are in the future, so only the replay decades later finds the bug.
		return !s.hasGoroutine || !simulates
	case readsZone, queryWrites, storesNoRestore, readsRealDate, commitsTwice:
		// Simulate changes no time zone, asks no queries, and reopens no database.
		return !simulates
	}
	return true
}
