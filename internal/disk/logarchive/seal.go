package logarchive

import "time"

// SealIfOld begins a new segment if the current one was begun more than maxAge ago. Entries leave the disk only with their
// segment, which a quiet log may take years to fill. Only the log's writer may call SealIfOld. After an error, the log has failed.
func (a *Archive) SealIfOld(now time.Time, maxAge time.Duration) error {
	a.mu.Lock()
	isOld := len(a.live) > 0 && now.Sub(a.live[len(a.live)-1].From) > maxAge
	a.mu.Unlock()
	// A segment without timestamps always seems old.
	if !isOld || now.Sub(a.sealedAt) <= maxAge {
		return nil
	}
	isSealed, err := a.source.Seal()
	if isSealed {
		a.sealedAt = now
	}
	return err
}
