package replicator

// Limits bound what is in flight to one follower.
type Limits struct {
	WindowMessages int // limits the unacknowledged AppendEntries messages; default 64
	// WindowBytes limits the total size of the entries in unacknowledged AppendEntries messages. The default is 4 MiB.
	WindowBytes int
	// BatchBytes bounds the bytes of entries in one message; default 512 KiB. A larger entry is sent
	// alone.
	BatchBytes int
}

// WithDefaults returns the limits with zero fields set to their defaults.
func (l Limits) WithDefaults() Limits {
	if l.WindowMessages == 0 {
		l.WindowMessages = 64
	}
	if l.WindowBytes == 0 {
		l.WindowBytes = 4 << 20
	}
	if l.BatchBytes == 0 {
		l.BatchBytes = 512 << 10
	}
	return l
}
