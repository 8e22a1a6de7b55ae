package grpctransport

// These constants describe the frames of HTTP/2 (RFC 9113, sections 4.1 and 6).
const (
	http2HeadBytes    = 9
	http2Ping         = 6
	http2WindowUpdate = 8
)

// frameCounter follows the HTTP/2 frames of a connection, to tell which bytes may belong to a message. Pings and window
// updates never do. gRPC does not keep them, and a client that only watches the health service sends them for ever.
type frameCounter struct {
	// head has the first headLen bytes of the next frame's header.
	head    [http2HeadBytes]byte
	headLen int
	// payloadLeft is how many bytes of the current frame have not been read yet.
	payloadLeft int
	// counts is true unless the current frame is a ping or a window update.
	counts bool
}

// count takes the next bytes of the connection, and returns how many bytes it has now found to belong to frames other
// than pings and window updates. It counts a frame's header when the header is complete.
func (f *frameCounter) count(b []byte) (counted int) {
	for len(b) > 0 {
		if f.payloadLeft > 0 {
			n := min(f.payloadLeft, len(b))
			f.payloadLeft, b = f.payloadLeft-n, b[n:]
			if f.counts {
				counted += n
			}
			continue
		}
		n := copy(f.head[f.headLen:], b)
		f.headLen, b = f.headLen+n, b[n:]
		if f.headLen == http2HeadBytes {
			f.headLen = 0
			f.payloadLeft = int(f.head[0])<<16 | int(f.head[1])<<8 | int(f.head[2])
			f.counts = f.head[3] != http2Ping && f.head[3] != http2WindowUpdate
			if f.counts {
				counted += http2HeadBytes
			}
		}
	}
	return counted
}
