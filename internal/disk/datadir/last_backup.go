package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// lastBackupFile has the time of the last good backup, in the format of RFC 3339.
const lastBackupFile = "last-backup"

// LastBackup keeps the time of the last good backup across restarts. The time is only a metric, so it is neither
// replicated nor synced, and a damaged file counts as no backup.
type LastBackup struct {
	dir string
	// writing serializes writes of the file. Readers don't take this lock, so a stalled disk never blocks a metrics
	// scrape.
	writing sync.Mutex
	at      atomic.Pointer[time.Time]
}

// OpenLastBackup reads the time from a data directory. If dir is empty, the time is kept only in memory.
func OpenLastBackup(dir string) *LastBackup {
	var at time.Time
	if dir != "" {
		text, _ := os.ReadFile(filepath.Join(dir, lastBackupFile))
		at, _ = time.Parse(time.RFC3339, string(text))
	}
	l := &LastBackup{dir: dir}
	l.at.Store(&at)
	return l
}

// Time returns the recorded time, or the zero time if there is none.
func (l *LastBackup) Time() time.Time { return *l.at.Load() }

// Record replaces the time. After an error, the new time lasts only until the process ends.
func (l *LastBackup) Record(at time.Time) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	at = at.UTC().Truncate(time.Second)
	l.at.Store(&at)
	if l.dir == "" {
		return nil
	}
	file := filepath.Join(l.dir, lastBackupFile)
	err := os.WriteFile(file+".tmp", []byte(at.Format(time.RFC3339)), 0o600)
	if err == nil {
		err = os.Rename(file+".tmp", file)
	}
	if err != nil {
		return fmt.Errorf("store the time of the last backup: %w", err)
	}
	return nil
}
