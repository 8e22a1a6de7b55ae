package desk

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type part struct {
	Source  string
	Offset  int // how many tickets of the source precede these
	Tickets []Ticket
}

// importPart adds the tickets that are new, and returns how many of the source are done.
var importPart = typed.Command(App, "import", func(d *Desk, _ raft.Entry, p part) (int, error) {
	done, _ := d.Imported.Get(p.Source)
	if done < p.Offset {
		return 0, fmt.Errorf("only %d tickets are there, as after a restore; run the import again", done)
	}
	for ; done < p.Offset+len(p.Tickets); done++ {
		d.add(p.Tickets[done-p.Offset])
	}
	d.Imported.Set(p.Source, done)
	return done, nil
}, typed.Since(2))

var errEncoding = errors.New("the text is not UTF-8; convert the file, for instance with iconv")

// readTicket refuses what would be misread silently: another encoding, other names of fields, and an unknown status.
func readTicket(in *json.Decoder, t *Ticket) error {
	var object json.RawMessage
	if err := in.Decode(&object); err != nil {
		return err
	}
	if !utf8.Valid(object) {
		return errEncoding
	}
	if object[0] != '{' {
		return errors.New("it is not a JSON object; jq '.[]' unpacks an array")
	}
	strict := json.NewDecoder(bytes.NewReader(object))
	strict.DisallowUnknownFields()
	err := strict.Decode(t)
	if err == nil && t.Status != "open" && t.Status != "closed" {
		err = fmt.Errorf(`its status is %q, and must be "open" or "closed"`, t.Status)
	}
	return err
}

// Import adds the tickets in a stream of JSON objects. After an error, call it again with the whole stream.
func Import(ctx context.Context, to typed.Target, source string, r io.Reader, progress func(done int)) error {
	text := bufio.NewReader(r)
	switch head, err := text.Peek(3); {
	case err != nil && err != io.EOF:
		return err
	case string(head) == "\ufeff": // a byte order mark, as Windows writes it
		_, _ = text.Discard(3)
	case bytes.IndexByte(head, 0) >= 0, bytes.IndexByte(head, 0xff) >= 0: // UTF-16
		return errEncoding
	}
	in, p, done := json.NewDecoder(text), part{Source: source}, 0
	for {
		p.Offset, p.Tickets = p.Offset+len(p.Tickets), nil
		for len(p.Tickets) < partSize {
			var t Ticket
			if err := readTicket(in, &t); err == io.EOF {
				break
			} else if err != nil {
				return fmt.Errorf("ticket %d: %w", p.Offset+len(p.Tickets)+1, err)
			}
			p.Tickets = append(p.Tickets, t)
		}
		if len(p.Tickets) == 0 {
			return nil
		}
		if p.Offset+len(p.Tickets) > done {
			var err error
			// With a key, Do retries when the leader changes.
			key := typed.ExpiringKey(rand.Text(), time.Now().Add(10*time.Minute))
			if done, err = importPart.Do(ctx, to, p, key); err != nil {
				return err
			}
			progress(done)
		}
	}
}
