package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// StoredTime keeps a time across restarts, in a file with the format of RFC 3339. The time is neither replicated nor synced, and
// a damaged file counts as no time.
type StoredTime struct {
	// file is empty if the time is kept only in memory.
	file string
	// writing serializes writes of the file. Readers don't take this lock, so a stalled disk never blocks a metrics
	// scrape.
	writing sync.Mutex
	at      atomic.Pointer[time.Time]
}

// OpenLastBackup reads the time of the last good backup from a data directory, which may be "".
func OpenLastBackup(dir string) *StoredTime {
	var at time.Time
	l := &StoredTime{}
	if dir != "" {
		l.file = filepath.Join(dir, "last-backup")
		text, _ := os.ReadFile(l.file)
		at, _ = time.Parse(time.RFC3339, string(text))
	}
	l.at.Store(&at)
	return l
}

// Time returns the recorded time, or the zero time if there is none.
func (l *StoredTime) Time() time.Time { return *l.at.Load() }

// Record replaces the time. After an error, the new time lasts only until the process ends.
func (l *StoredTime) Record(at time.Time) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	at = at.UTC().Truncate(time.Second)
	l.at.Store(&at)
	if l.file == "" {
		return nil
	}
	err := os.WriteFile(l.file+".tmp", []byte(at.Format(time.RFC3339)), 0o600)
	if err == nil {
		err = os.Rename(l.file+".tmp", l.file)
	}
	if err != nil {
		return fmt.Errorf("store a time: %w", err)
	}
	return nil
}
