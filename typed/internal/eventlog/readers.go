package eventlog

import "sync"

// Readers tracks the long polls that wait for a feed's events on this member. They are indexed by the key prefix that
// they wait for, so a new event costs nothing for readers of other keys.
type Readers struct {
	mu       sync.Mutex
	byPrefix map[string]*Waiting
	// lengths maps a length to the number of prefixes in byPrefix that are that long. It speeds up finding the readers
	// of an event, because only prefixes of these lengths need to be looked up.
	lengths map[int]int
	// at is the position up to which the event log has been scanned without finding an event for a waiting reader.
	at Position
}

// Waiting is shared by all feed readers that wait for events with the same key prefix.
type Waiting struct {
	prefix string
	count  int
	woken  chan struct{}
	// at is the position in the event log from which the woken readers continue. No new event before it matches their
	// key prefix. It is valid once the woken channel is closed.
	at Position
}

// Woken returns a channel that is closed when the readers should read again.
func (w *Waiting) Woken() <-chan struct{} { return w.woken }

// Add registers a feed reader that has read all events, and now waits for an event whose key starts with prefix. The
// caller holds the state's lock, so that no event is appended meanwhile.
func (r *Readers) Add(prefix string, end Position) *Waiting {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPrefix == nil {
		r.byPrefix, r.lengths = map[string]*Waiting{}, map[int]int{}
	}
	w := r.byPrefix[prefix]
	if w == nil {
		w = &Waiting{prefix: prefix, woken: make(chan struct{})}
		r.byPrefix[prefix] = w
		r.lengths[len(prefix)]++
	}
	w.count++
	r.at = end
	return w
}

// Remove unregisters a waiting reader. It returns the log position up to which no event has matched the reader's
// prefix, and whether the reader had been woken.
func (r *Readers) Remove(w *Waiting) (Position, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPrefix[w.prefix] != w {
		return w.at, true
	}
	w.count--
	if w.count == 0 {
		r.wake(w)
	}
	return r.at, false
}

func (r *Readers) wake(w *Waiting) {
	delete(r.byPrefix, w.prefix)
	r.lengths[len(w.prefix)]--
	if r.lengths[len(w.prefix)] == 0 {
		delete(r.lengths, len(w.prefix))
	}
	w.at = r.at
	close(w.woken)
}

// Notify wakes the readers whose prefix matches a new event. The caller holds the state's write lock.
func (r *Readers) Notify(l *Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.byPrefix) == 0 {
		return
	}
	// If events were dropped or replaced since the last call, wake all readers, so that they check whether their
	// cursors are still valid.
	if !l.Has(r.at) {
		for _, w := range r.byPrefix {
			r.wake(w)
		}
		return
	}
	events := l.after(r.at.count)
	for i := range events {
		key := events[i].key
		for n := range r.lengths {
			if n > len(key) {
				continue
			}
			if w := r.byPrefix[key[:n]]; w != nil {
				r.wake(w)
			}
		}
		r.at = Position{r.at.count + 1, events[i].stamp()}
	}
}
