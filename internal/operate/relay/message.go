package relay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/jraft-go/jraft/raft"
)

// version is the first byte of each relay message. It is followed by a header in one line of JSON, and then a chunk of
// the HTTP body. Readers ignore unknown header fields.
const version = 1

type head struct {
	// ID identifies the relayed HTTP request, which may span several RPCs. Each of them sets it.
	ID uint64 `json:"id,omitempty"`
	// Method, URL, Type and Length describe the relayed HTTP request, in its first message. Beside Status, Length is
	// the Content-Length of the response, or 0 if that is unknown.
	Method string `json:"method,omitempty"`
	URL    string `json:"url,omitempty"`
	Type   string `json:"type,omitempty"`
	Length int64  `json:"length,omitempty"`
	// FromPage is [Request].FromPage, in the first message.
	FromPage bool `json:"from_page,omitempty"`

	// Sends is true if the message carries a chunk of the HTTP request's body.
	Sends bool `json:"sends,omitempty"`
	// Taken is true in a reply if the HTTP handler has accepted the body chunk that was sent. Otherwise the client must
	// resend the chunk.
	Taken bool `json:"taken,omitempty"`
	Keep  bool `json:"keep,omitempty"` // the call is only a keepalive
	// Last is true if the message carries the final chunk of the request or response body.
	Last  bool `json:"last,omitempty"`
	Abort bool `json:"abort,omitempty"` // the request is canceled, or the response is incomplete

	// Status and Header are set with the first piece of the response.
	Status int         `json:"status,omitempty"`
	Header http.Header `json:"header,omitempty"`
}

func encode(h head, data []byte) []byte {
	line, _ := json.Marshal(h) // strings and numbers can always be encoded
	return bytes.Join([][]byte{{version}, line, {'\n'}, data}, nil)
}

func decode(message []byte) (h head, data []byte, err error) {
	if len(message) == 0 || message[0] != version {
		return h, nil, fmt.Errorf("%w: a relayed request is not of version %d", raft.ErrFormat, version)
	}
	line, data, whole := bytes.Cut(message[1:], []byte{'\n'})
	if !whole || json.Unmarshal(line, &h) != nil || len(data) > pieceBytes ||
		(h.Status != 0 && (h.Status < 200 || h.Status > 599)) {
		return head{}, nil, fmt.Errorf("%w: a relayed request is malformed", raft.ErrFormat)
	}
	return h, data, nil
}
