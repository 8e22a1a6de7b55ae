// Package encryption lets a transport say whether it uses TLS, without an exported method.
package encryption

// Transport is a transport.Transport.
type Transport interface{ Addr() string }

// Mark says which connections a transport accepts. A transport embeds it, under an unexported alias.
type Mark struct{ tls, plain bool }

func (m Mark) mark() Mark { return m }

// New returns the mark of a transport with one listener.
func New(hasTLS bool) Mark { return Mark{tls: hasTLS, plain: !hasTLS} }

// Of returns the mark of a transport that listens with both a and b.
func Of(a, b Transport) Mark {
	x, y := markOf(a), markOf(b)
	return Mark{tls: x.tls || y.tls, plain: x.plain || y.plain}
}

// IsMixed reports whether a transport accepts plain text beside TLS.
func IsMixed(t Transport) bool {
	m := markOf(t)
	return m.tls && m.plain
}

// markOf takes a transport without a mark for plain, because a needless warning does less harm than a missing one.
func markOf(t Transport) Mark {
	if marked, ok := t.(interface{ mark() Mark }); ok {
		return marked.mark()
	}
	return New(false)
}
