package desk

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin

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

// Import adds the tickets in a stream of JSON objects. After an error, call it again with the whole stream.
func Import(ctx context.Context, to typed.Target, source string, r io.Reader, progress func(done int)) error {
	in, p, done := json.NewDecoder(r), part{Source: source}, 0
	for {
		p.Offset, p.Tickets = p.Offset+len(p.Tickets), nil
		for len(p.Tickets) < partSize {
			var t Ticket
			if err := in.Decode(&t); err == io.EOF {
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
			if done, err = importPart.Do(ctx, to, p, typed.Key(rand.Text())); err != nil {
				return err
			}
			progress(done)
		}
	}
}

// readme:end
