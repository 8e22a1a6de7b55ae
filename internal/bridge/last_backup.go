package bridge

import "time"

// LastBackup stores the time of the last good backup.
type LastBackup interface {
	// Time returns the recorded time, or the zero time if there is none.
	Time() time.Time
	// Record replaces the time.
	Record(time.Time) error
}

// BackupHandle is embedded in Node and Host, so that other packages of this module can reach their [LastBackup]. It has
// no exported methods or fields, so it adds nothing to the public API.
type BackupHandle struct{ last LastBackup }

// NewBackupHandle returns the handle for l.
func NewBackupHandle(l LastBackup) BackupHandle { return BackupHandle{l} }

func (h BackupHandle) lastBackup() LastBackup { return h.last }

// LastBackupOf returns the LastBackup of a Node or a Host. It returns nil for a Node that runs inside a Host, because a
// Host records a single backup time for all of its groups.
func LastBackupOf(owner interface{ lastBackup() LastBackup }) LastBackup { return owner.lastBackup() }
