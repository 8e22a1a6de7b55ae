// Package compat tests that this checkout opens the directories and backups of every release. Against the last release
// it also tests exported names, commands, flags, routes, JSON and metrics, and groups that are upgraded one process at a
// time, and rolled back.
//
//	JRAFT_LONG=1 go -C test test ./compat
//
// Each directory testdata/VERSION-COMMIT stands for one release; docs/internals/RELEASING.md says
// how to add one. The source of a release comes from git. In a checkout without that history, the
// tests that need it are skipped.
package compat
