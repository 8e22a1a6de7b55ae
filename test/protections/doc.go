// Package protections tests that no protection leaves callers worse off than they would be without it. It draws an ordinary
// deployment and a workload that fits it from a seed, and plays them in virtual time, with the same calls in every run.
//
//   - TestGroups compares a group with one that lacks the handover, the throttle, or the window of SubmitWait.
//   - TestClients compares package client with one that ignores the pace of the members.
//   - TestSlowLeaders makes the leader's machine slow, and compares the handover with a transfer by hand.
//   - TestOverloads runs a long job beside the users of its command, and demands that both are served.
//   - TestLongLastRelease compares this checkout with the last release, also in such overloads, and in a graceful stop.
//
// The checkers see only what callers see. checker_test.go defines "ample time" and "clearly slower". A seed is worse if a
// call fails because of a protection, or if its callers are clearly slower. That fails the test, except with -fresh.
//
// With -fresh, a seed is worse only if it is so in five runs, and delays don't count if clearly fewer calls fail. Each such
// seed is printed, and one in 200 is allowed. TestLongLastRelease has its own allowance, and the other tests share one.
// A hole in an import, or a call that never ends, fails any seed at once.
//
//	go -C test test ./protections -run TestGroups -seeds 200 -fresh
//	go -C test test ./protections -run TestGroups -from 17 -seeds 1 -v
//	go -C test test ./protections -run TestSlowLeaders -seeds 60 -v # with the time to 0.9 of the rate
//	JRAFT_LONG=1 go -C test test ./protections -run TestLongLastRelease
//
// The flags are:
//
//	-seeds N   how many seeds each test plays; by default its fixed seeds
//	-from N    the first seed; by default 1, or a random one with -fresh
//	-fresh     play random seeds, of which a few may be worse
//	-strict    also report the known limits of the throttle and the window, which are named below
//	-release C the commit that TestLongLastRelease compares with; by default the newest release in test/compat
//	-v         with -seeds, also print each workload, and a summary of each run
//
// A seed fixes the deployment and the calls, but not the order in which goroutines run. So replay a failure with -count 5.
//
// TestGroups leaves out these classes of workloads:
//
//   - Overloads. The throttle then chooses which calls fail, and test/internal/history checks that choice.
//   - Elections that happen without any protection, because chance decides who wins and which calls are lost. No crash or
//     long pause of a link is drawn, and a seed is skipped if its import leaves the leader so far behind that it is replaced.
//   - Typed queries that take time. They hold a sync.RWMutex, and virtual time stands still while a command waits for it.
//   - For the throttle and the window, jobs that lock the state outside node.Query. The member takes the waits for that lock for
//     slow commands. The handover is compared on them, but may move the job to an older machine (seed 13000739).
//   - For the throttle and the window, a burst, a stall or a job that overlaps an import (seeds 7100027, 7100477, 9100399 and 12000588).
//   - For those two, and for the delays of a handover, an import through a newer machine that saturates an older one (seeds 5000595
//     and 9000115).
//   - Deadlines that are too short for the steps of a job that locks the state.
//   - A saturated processor, which virtual time lacks; see test/chaos.
//   - Node.Submit, which is documented to fail during any transfer.
//
// In two more classes, the throttle and the window are known to delay calls, and to fail those with short deadlines: a burst
// of cheap commands that look like the dear ones before them, and calls with deadlines below 2 s beside an import.
// limits_test.go says how much delay TestGroups excuses there. TestLongLastRelease excuses none, but compares only
// the numbers of failures beside an import if the release fails such calls too.
package protections
