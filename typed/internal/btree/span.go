package btree

// Span is an interval of keys, and the direction in which to visit it. The zero value has all keys, in ascending order.
type Span struct {
	// From is the smallest key in the span.
	From string
	// Before is the smallest key beyond the span. It is ignored unless Bounded is true.
	Before     string
	Bounded    bool
	Descending bool
}

// Prefix returns the span of the keys that begin with prefix.
func Prefix(prefix string) Span {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return Span{From: prefix, Before: prefix[:i] + string([]byte{prefix[i] + 1}), Bounded: true}
		}
	}
	return Span{From: prefix}
}

// Only returns the span that has a single key.
func Only(key string) Span { return Span{From: key, Before: successor(key), Bounded: true} }

// successor returns the smallest string that is greater than key.
func successor(key string) string { return key + "\x00" }

// StartAt removes the keys less than first from the span.
func (s *Span) StartAt(first string) { s.From = max(s.From, first) }

// StopAt removes limit and all greater keys from the span.
func (s *Span) StopAt(limit string) {
	if !s.Bounded || limit < s.Before {
		s.Before, s.Bounded = limit, true
	}
}

// SkipThrough removes key from the span, and all keys that are visited earlier.
func (s *Span) SkipThrough(key string) {
	if s.Descending {
		s.StopAt(key)
	} else {
		s.StartAt(successor(key))
	}
}

// BackFrom returns the keys that [Span.SkipThrough] would remove, in the opposite direction.
func (s Span) BackFrom(key string) Span {
	if s.Descending {
		s.StartAt(key)
	} else {
		s.StopAt(successor(key))
	}
	s.Descending = !s.Descending
	return s
}

func (s *Span) contains(key string) bool { return key >= s.From && (!s.Bounded || key < s.Before) }

func (s *Span) isEmpty() bool { return s.Bounded && s.From >= s.Before }

// precedes reports whether a visit in the span's direction reaches a before b.
func (s *Span) precedes(a, b string) bool { return a != b && (a < b) != s.Descending }
