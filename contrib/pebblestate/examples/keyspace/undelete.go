package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

const (
	// maxLineBytes has room for the largest value, even if JSON escapes all its bytes.
	maxLineBytes = 16 << 20
	uploadTime   = time.Hour
)

// putAbsent spares the keys that were written again since their deletion.
var putAbsent = typed.Command(app, "put-absent", func(s *shard, _ raft.Entry, records []record) (stored int, _ error) {
	for _, r := range records {
		if err := checkKey(r.Key); err != nil {
			return 0, err
		}
		if _, exists := s.Values.Get(r.Key); !exists {
			s.Values.Set(r.Key, r.Value)
			stored++
		}
	}
	return stored, nil
})

func undeleteRoute(c *cluster.Cluster, mux *http.ServeMux) {
	mux.HandleFunc("POST /undelete", func(w http.ResponseWriter, r *http.Request) {
		ctx := service.StreamContext(r)
		// This fails only without a connection, as in a test.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(uploadTime))
		stored, err := undelete(ctx, c, r.Body)
		service.Reply(w, stored, err)
	})
}

// undelete stores the absent records in the output of "inspect state --minus", and returns how many it has stored.
func undelete(ctx context.Context, c *cluster.Cluster, lost io.Reader) (stored int, _ error) {
	var part []record
	var size int
	flush := func() error {
		n, err := spread(c, part, func(g *cluster.Group, batch []record) (int, error) {
			return putAbsent.Do(ctx, g, batch, newKey())
		})
		stored, part, size = stored+n, nil, 0
		return err
	}
	lines := bufio.NewScanner(lost)
	lines.Buffer(nil, maxLineBytes)
	for number := 1; lines.Scan(); number++ {
		r, isLost, err := parseLost(lines.Bytes())
		if err != nil {
			return stored, service.Error(http.StatusBadRequest, fmt.Sprintf("line %d: %v; correct it, and send all lines again", number, err))
		}
		if !isLost {
			continue
		}
		if size+r.bytes() > partBytes {
			if err := flush(); err != nil {
				return stored, err
			}
		}
		part, size = append(part, r), size+r.bytes()
	}
	err := cmp.Or(flush(), lines.Err())
	return stored, err
}

// parseLost accepts a line as an editor may have saved it: empty, or with a byte order mark.
func parseLost(line []byte) (r record, isLost bool, err error) {
	line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff")))
	if len(line) == 0 {
		return r, false, nil
	}
	// encoding/json would silently replace the letters of another encoding. Most text in UTF-16 has zero bytes.
	if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
		return r, false, errors.New("it is in another encoding, so save the file as UTF-8")
	}
	var kind struct{ Field, Other string }
	if err := json.Unmarshal(line, &kind); err != nil {
		return r, false, err
	}
	if kind.Other == "" {
		return r, false, errors.New(`it is not from "inspect state --minus"`)
	}
	if kind.Field != "Values" || kind.Other != "absent" {
		return r, false, nil
	}
	err = json.Unmarshal(line, &r)
	for _, text := range []*string{&r.Key, &r.Value} {
		// inspect marks a string that it has printed with Go's escapes.
		if escaped, ok := strings.CutPrefix(*text, "\ufffd"); ok && err == nil {
			*text, err = strconv.Unquote(`"` + escaped + `"`)
		}
	}
	return r, true, err
}
