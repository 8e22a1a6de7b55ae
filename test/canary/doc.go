// Package canary tests that deploying an incompatible application release to one process does not harm the others. It
// runs three real processes, both as one group and as a cluster of groups. One process, the canary, gets one of the
// code changes that docs/service/CHANGE_YOUR_PROGRAM.md lists, without the precaution that the change requires. The canary follows, leads,
// saves snapshots and serves a member that is behind, and is then rolled back. The test fails if:
//
//   - a process of the earlier release exits, or a group stops taking commands;
//   - the members' states diverge, or the final comparison does not confirm that all three are equal;
//   - an acknowledged command is lost, or a query returns a wrong result;
//   - rafttest.Schema does not report the code change.
//
// The canary itself may fail because it can't read its data. By default only a few changes are tested; for all of them:
//
//	JRAFT_LONG=1 go -C test test ./canary -v -all-edits
//
// TestLongDroppedCommand makes a change with all precautions. It drops a command by the recipe of docs/service/CHANGE_YOUR_PROGRAM.md, and then
// replaces a lost disk and grows the group to five voters.
package canary
