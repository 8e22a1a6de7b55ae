package checkers

// Excuse is a case in which the simulator or a history demands less than is promised, or
// holds back a fault. Each is a row of the known limits in docs/ASSUMPTIONS.md, and there are no
// others: a new one needs its row, so that users learn of it. TestExcusesAreDocumented compares the
// two lists.
type Excuse uint8

// The excuses, in the order of that table.
const (
	LostMajority       Excuse = iota // I20, I25: reset.go. No majority of the disks is lost otherwise
	EarlyLoss                        // no voter fails for good before all first ones know the group
	SecondFounding                   // a majority of the first voters is never empty at once
	SecondLife                       // removed members are emptied after a downgrade
	UnnoticedRollback                // a rolled-back member meets only the leader that can notice it
	DamagedState                     // I38: such a member is not healthy. Only a minority is damaged
	NobodyMayLead                    // I33, I38, I92: one of the healthy voters must be electable
	WitnessAtLimit                   // I38: a degraded group may refuse commands
	UnfinishedChange                 // I33, I38: they must be a quorum of the new voters, too
	StrictMembers                    // I33, I38: and of outdated voters; removed machines keep running
	StateWithheld                    // I33, I38, I92: the run ends
	BelievedStranger                 // I39: the hostile machine spares those that would believe it
	HostileLearner                   // I34, I38, I39: elections, and fewer writes succeed at once
	HiddenClockJump                  // I24, I43: a machine's clocks are disturbed once at a time
	SlowHandover                     // I33, I94: the wait for the highest priority is not counted
	ForeignPace                      // I33: a run need only keep the bound, not the usual pace
	LostResult                       // I42: a repeated command may get no result
	LateVerdict                      // I50: it may be wrong for a while
	LateBeat                         // I34: Host heartbeats don't count for two election timeouts
	NoSleep                          // I93: the group need not fall silent
	EarlyCopy                        // I74: the copy starts when all voters know of the move
	OldMajority                      // I75: one of an earlier release need not stop
	OlderRecovery                    // I75: the recovery and the leaders since are of this release
	UnseenReplica                    // histories: a drain may miss a group
	ManySilent                       // histories: an operator retires the machines that are gone
	StaleAfterDeletion               // histories: a stale read may be served for a while
	MissedDeletion                   // histories: an operator retires; what the retired answer is void
	OtherSide                        // histories: an operator removes such a replica
	UpgradeUnderWay                  // histories: it is completed before a restore is repeated
	Excuses                          // the number of excuses
)

// String returns the name of the excuse's row.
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
		ManySilent:         "Several processes of a cluster are silent",
		StaleAfterDeletion: "A process misses a deletion",
		MissedDeletion:     "A group can't commit its deletion",
		OtherSide:          "A recovery leaves a replica out",
		UpgradeUnderWay:    "A restore meets an unfinished upgrade",
	}[e]
}

// Excuse returns applies, and notes if it is true that the run has used the excuse.
func (h *History) Excuse(e Excuse, applies bool) bool {
	h.Excused[e] = h.Excused[e] || applies
	return applies
}
