package bridge

import "time"

// LastBackup stores the time of the last good backup.
type LastBackup interface {
	// Time returns the recorded time, or the zero time if there is none.
	Time() time.Time
	// Record replaces the time.
	Record(time.Time) error
}

// BackupHandle gives the Node or Host that embeds it a [LastBackup], and no exported method or field.
type BackupHandle struct{ last LastBackup }

// NewBackupHandle returns the handle for l.
func NewBackupHandle(l LastBackup) BackupHandle { return BackupHandle{l} }

func (h BackupHandle) lastBackup() LastBackup { return h.last }

// LastBackupOf returns the LastBackup of a Node or a Host. It returns nil for a member of a Host, because a Host
// records only backups of all its groups.
func LastBackupOf(owner interface{ lastBackup() LastBackup }) LastBackup { return owner.lastBackup() }
