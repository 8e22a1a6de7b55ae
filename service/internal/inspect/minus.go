package inspect

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/vfs"
)

// This file implements --minus, which prints the records that the inspected state has and another state lacks. Only one
// state is loaded at a time: the other state comes first, and leaves the digests of its records in a temporary file.

// checkMinus validates the flags that go with --minus.
func (r *request) checkMinus() error {
	switch {
	case r.minus == "" && r.key != "":
		return errors.New("--key needs --minus")
	case r.minus == "":
	case r.backup != "" || r.duplicates != nil:
		return errors.New("--minus excludes --backup and --duplicates")
	case r.base == "-" || (r.path == "-" && r.minus == "-"):
		return errors.New("--minus needs two states, and the standard input can be read only once: name a file")
	}
	return nil
}

// runMinus is [request.run] for a command line with --minus.
func (r *request) runMinus() error {
	f, err := vfs.TempFile()
	if err != nil {
		return fmt.Errorf("%w; --minus needs a temporary file, in the directory that TMPDIR names (TMP on Windows)", err)
	}
	defer f.Close()
	other := newDigests(f)
	if err := r.digestOther(other); err != nil {
		return fmt.Errorf("--minus %s: %w", r.minus, err)
	}
	runtime.GC() // The next state reuses the memory of the other one.
	r.useState = func(p *replay) error { return p.printMissingFrom(other) }
	return r.run()
}

// digestOther loads the state that --minus names, adds its records to d, and releases it.
func (r *request) digestOther(d *digests) error {
	other, end := r.fork()
	defer end()
	other.useState = func(p *replay) error { return p.eachRecord(d.add) }
	if other.before.set(r.minus) != nil {
		other.path, other.base, other.before, other.replicas = r.minus, "", point{}, nil
		if r.all != nil && r.all.isAbsentFromOther(r.group) {
			r.note("warning: %s has no such group, so all its records are absent", r.minus)
			return nil
		}
	}
	if err := other.run(); err != nil && !errors.Is(err, errCreatedLater) {
		return err
	}
	return d.out.Flush()
}

// eachRecord visits the records of the state. It gives the elements of slices the keys that --key names.
func (p *replay) eachRecord(visit func(bridge.Record) error) error {
	progress := p.beginBytes("comparing the records", 0)
	return p.machine.Records(func(record bridge.Record) error {
		progress.done.Add(int64(len(record.Value)))
		if record.InSlice && p.key != "" {
			record.Key = keyIn(record.Value, p.key)
		}
		return cmp.Or(p.ctx.Err(), visit(record))
	})
}

// keyIn returns a field of a JSON object as a JSON string, or "" if there is no such field.
func keyIn(object, name string) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(object), &fields) != nil {
		return ""
	}
	key := string(fields[name])
	if key == "" || strings.HasPrefix(key, `"`) {
		return key
	}
	quoted, _ := json.Marshal(key) // A string can't fail.
	return string(quoted)
}

func (p *replay) printMissingFrom(other *digests) error {
	counts, warned, group := map[presence]int{}, "", ""
	if p.all != nil {
		counts, group = p.all.counts, fmt.Sprintf(`"group":%q,`, p.group)
	}
	err := p.eachRecord(func(record bridge.Record) error {
		found, err := other.find(record)
		if err != nil || found == equal {
			return err
		}
		counts[found]++
		key := ""
		if record.Key != "" {
			key = `"key":` + record.Key + ","
		} else if record.InSlice && strings.HasPrefix(record.Value, "{") && warned != record.Field {
			warned = record.Field
			p.note("warning: %s is a slice, so an element that has only changed counts as absent. To tell the two apart, "+
				"give --key the name of the field that identifies an element", record.Field)
		}
		_, err = fmt.Fprintf(p.out, `{%s"field":%s,%s"other":"%s","value":%s}`+"\n", group, record.Field, key, found, record.Value)
		return err
	})
	if err == nil {
		p.noteCounts(counts)
	}
	return err
}

func (r *request) noteCounts(counts map[presence]int) {
	r.detail("records that are absent from the other state: %d; that are different there: %d", counts[absent], counts[different])
}
