package notice

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

const (
	magic   = "JRNOTICES"
	version = 1
)

// Encode serializes b, with a checksum, for the disk and the network.
func Encode(b Board) []byte {
	text, _ := json.Marshal(b) // it has only strings and numbers
	body := fmt.Appendf(nil, "%d %s\n", version, text)
	return fmt.Appendf(nil, "%s %08x %s", magic, raft.Checksum(body), body)
}

// Decode parses the output of [Encode]. An error wraps [raft.ErrCorrupt] or [raft.ErrFormat].
func Decode(data []byte) (Board, error) {
	parts := bytes.SplitN(data, []byte(" "), 3)
	if len(parts) != 3 || string(parts[0]) != magic ||
		string(parts[1]) != fmt.Sprintf("%08x", raft.Checksum(parts[2])) {
		return Board{}, fmt.Errorf("%w: the checksum of the notices is wrong", raft.ErrCorrupt)
	}
	number, text, _ := bytes.Cut(parts[2], []byte(" "))
	found, err := strconv.ParseUint(string(number), 10, 32)
	if err == nil && found != version {
		return Board{}, format.Version("the list of notices", uint32(found), version)
	}
	var b Board
	if err == nil {
		err = json.Unmarshal(text, &b)
	}
	if err == nil {
		err = b.Validate()
	}
	if err != nil {
		return Board{}, fmt.Errorf("%w: notices: %w", raft.ErrCorrupt, err)
	}
	return b.Merge(Board{}), nil
}
