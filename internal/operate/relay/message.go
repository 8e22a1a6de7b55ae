package relay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/jraft-go/jraft/raft"
)

// A call and its answer are alike: the version in one byte, a head in one line of JSON, and a piece
// of a body. A reader ignores the fields of a head that it does not know.
const version = 1

type head struct {
	// In every call.
	ID uint64 `json:"id,omitempty"`
	// In the first call of a request.
	Method string `json:"method,omitempty"`
	URL    string `json:"url,omitempty"`
	Type   string `json:"type,omitempty"`
	Length int64  `json:"length,omitempty"`

	Sends bool `json:"sends,omitempty"` // the call has a piece of the request's body
	Taken bool `json:"taken,omitempty"` // the handler has got that piece; if not, send it again
	Keep  bool `json:"keep,omitempty"`  // the call only says that the request is still wanted
	Last  bool `json:"last,omitempty"`  // the piece ends its body
	Abort bool `json:"abort,omitempty"` // the request is called off, or the response is incomplete

	// In the answer with the first piece of the response.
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
		h.Status != 0 && (h.Status < 200 || h.Status > 599) {
		return head{}, nil, fmt.Errorf("%w: a relayed request is malformed", raft.ErrFormat)
	}
	return h, data, nil
}
