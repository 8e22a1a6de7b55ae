package checkers

// Excuse is a case in which the simulator or a history test checks less than the library guarantees, or withholds a
// fault. Each excuse is a known limit in docs/ASSUMPTIONS.md. A new excuse needs an entry there, so that users learn
// of it. TestExcusesAreDocumented compares the two lists.
type Excuse uint8

// The excuses. Each comment names the affected invariants, and what is relaxed.
const (
	LostMajority       Excuse = iota // I20, I25: a majority loses its data only in a forced recovery; see reset.go
	EarlyLoss                        // no voter fails for good before all initial voters know the group
	SecondFounding                   // a majority of the initial voters is never empty at once
	SecondLife                       // removed members' data is erased after a downgrade
	UnnoticedRollback                // a rolled-back member reaches only a leader that can notice the rollback
	DamagedState                     // I38: such a member does not count as healthy, and only a minority is damaged
	NobodyMayLead                    // I33, I38, I92: one of the healthy voters must be electable
	WitnessAtLimit                   // I38: a degraded group may refuse commands
	UnfinishedChange                 // I33, I38: the healthy members must be a quorum of the new voters too
	StrictMembers                    // I33, I38: outdated voters need a quorum too, and removed machines keep running
	StateWithheld                    // I33, I38, I92: the run ends early
	BelievedStranger                 // I39: the hostile machine spares the members that would believe it
	HostileLearner                   // I34, I38, I39: elections may happen, and fewer writes succeed at once
	HiddenClockJump                  // I24, I43: a machine has one clock disturbance at a time
	SlowHandover                     // I33, I94: the wait for the highest priority is not counted
	ForeignPace                      // I33: a run must meet the convergence bound, but not the usual speed
	LostResult                       // I42: a repeated command may get no result
	LateVerdict                      // I50: the health verdict may be wrong for a while
	LateBeat                         // I34: Host heartbeats don't count for two election timeouts
	NoSleep                          // I93: the group need not go to sleep
	EarlyCopy                        // I74: the copy starts only when all voters know of the move
	OldMajority                      // I75: an excluded member of an earlier release need not stop; history tests: a name may fork
	OlderRecovery                    // I75: the recovery and all later leaders run this release
	UnseenReplica                    // history tests: a drain may miss a group
	ManySilent                       // history tests: an operator retires the machines that are gone
	StaleAfterDeletion               // history tests: a stale read may be served for a while
	OtherSide                        // history tests: an operator removes the excluded replica
	UpgradeUnderWay                  // history tests: the upgrade is completed before a restore is retried
	Excuses                          // the number of excuses
)

// String returns the title of the excuse's known limit in docs/ASSUMPTIONS.md.
func (e Excuse) String() string {
	return [Excuses]string{
		LostMajority:       "A majority loses its data",
		EarlyLoss:          "A voter fails while the group is new",
		SecondFounding:     "Empty members found a second group",
		SecondLife:         "A removed member misses a downgrade",
		UnnoticedRollback:  "A rollback goes unnoticed",
		DamagedState:       "A snapshot is damaged",
		NobodyMayLead:      "No running voter may lead",
		WitnessAtLimit:     "A witness is at its limit",
		UnfinishedChange:   "A change of the voters is unfinished",
		StrictMembers:      "A strict member has missed a change",
		StateWithheld:      "A restore withholds the state",
		BelievedStranger:   "A non-member is believed",
		HostileLearner:     "A learner is hostile",
		HiddenClockJump:    "Two jumps of the clocks cancel out",
		SlowHandover:       "The highest priority does not lead yet",
		ForeignPace:        "The group speaks the protocol of sofa-jraft",
		LostResult:         "The result of a repeated command is lost",
		LateVerdict:        "The verdict on health is late",
		LateBeat:           "A beat of an ended process arrives late",
		NoSleep:            "A peer exchanges no beats",
		EarlyCopy:          "A copy runs before a move is known",
		OldMajority:        "A majority that was given up runs again",
		OlderRecovery:      "An earlier release has made the recovery",
		UnseenReplica:      "A drained Host has lost its disk",
		ManySilent:         "Processes of a cluster are silent",
		StaleAfterDeletion: "A process misses a deletion",
		OtherSide:          "A recovery leaves a replica out",
		UpgradeUnderWay:    "A restore meets an unfinished upgrade",
	}[e]
}

// Excuse returns applies. If applies is true, it records that the run has used the excuse.
func (h *History) Excuse(e Excuse, applies bool) bool {
	h.Excused[e] = h.Excused[e] || applies
	return applies
}
