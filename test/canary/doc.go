// Package canary tests that a careless release does no harm as a canary. It runs three real processes, as one group and
// as a cluster. One process, the canary, gets a release with an edit from the table in docs/VERSIONS.md, made without
// the precaution that the table requires. The canary follows, leads, saves snapshots and serves a member that is
// behind, and is then rolled back. The test fails if:
//
//   - a process of the earlier release ends, or a group stops taking commands;
//   - a comparison finds states that differ, or the last one does not confirm all three;
//   - an acknowledged command is lost, or a query returns a wrong result;
//   - rafttest.Schema does not name the edit.
//
// The canary itself may refuse its data. By default only a few edits run; for all of them:
//
//	JRAFT_LONG=1 go -C test test ./canary -v -all-edits
package canary
