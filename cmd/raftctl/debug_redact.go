package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

// This file removes the application's data from the files of "raftctl debug". It lists what may stay, and not what
// must go, so that it also removes whatever a later release adds.

const omitted = "(omitted, because it may quote the program: see raftctl members)"

// safeFields are the JSON fields whose strings are names, addresses, times, or words of this library.
var safeFields = wordSet(`id group life origin role leader addr addrs kind member state cluster zone name from to phase
	time last_heard read_time changing_to catching_up transfer_to unconfirmed agreed diverged disputed unchecked voters
	learners examples waiting next changed go library LastBackup EarliestState EarliestEntry earliest_state earliest_entry
	ArchiveSince archive_since
	last_backup`)

// safeKinds are the kinds of findings whose texts never quote an error, a panic or a value of the application.
var safeKinds = wordSet(`slow silent unreachable stalled behind blocked no-leader no-vote lacks-state diverged disk-full
	no-listener witness-full witness-high wrong-kind mismatched certificate changing stopped removed keys-high keys-full
	not-atomic unguarded calls-refused held clock time-ahead moved unreported unasked missing unconfirmed directory crashing restarts
	no-way-back archive-needed
	archive-short few-voters restoring paused one-zone unlisted retired kept settings memory-low overloaded hung state-waits disk-low
	logger-blocked plain-text`)

// safeLabels are the labels of members that this library reads, besides the admin URL.
var safeLabels = wordSet("zone rank learner jraft/version jraft/feeds jraft/expiring-keys jraft/request-keys")

func wordSet(text string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		set[word] = true
	}
	return set
}

// redactJSON replaces each string of a response that is not known to be safe.
func redactJSON(data []byte) ([]byte, error) {
	if !json.Valid(data) {
		return nil, errors.New("the answer is not JSON")
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber() // a float would round large indexes
	var document any
	if err := d.Decode(&document); err != nil {
		return nil, err
	}
	// A status repeats the texts of findings in lists that lack their kinds.
	safeTexts := map[string]bool{"": true}
	collectSafeTexts(document, safeTexts)
	return json.MarshalIndent(redactValue(document, "", safeTexts), "", "  ")
}

func collectSafeTexts(value any, texts map[string]bool) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			collectSafeTexts(element, texts)
		}
	case map[string]any:
		kind, _ := value["kind"].(string)
		if text, ok := value["text"].(string); ok && safeKinds[kind] {
			texts[text] = true
		}
		for _, child := range value {
			collectSafeTexts(child, texts)
		}
	}
}

// redactValue redacts the value of a field in place, and returns it.
func redactValue(value any, field string, safeTexts map[string]bool) any {
	switch value := value.(type) {
	case string:
		if !safeFields[field] && !safeTexts[value] {
			return omitted
		}
	case []any:
		for i := range value {
			value[i] = redactValue(value[i], field, safeTexts)
		}
	case map[string]any:
		for key, child := range value {
			switch text, _ := child.(string); field {
			case "labels":
				isPlainURL := key == admin.URLLabel && !strings.ContainsAny(text, "@?#")
				if !safeLabels[key] && !isPlainURL {
					delete(value, key)
				}
			case "addrs":
				value[key] = redactValue(child, field, safeTexts)
			default:
				value[key] = redactValue(child, key, safeTexts)
			}
		}
	}
	return value
}

// redacting returns a client that sees only redacted responses, so that no report which it builds can quote the rest.
func redacting(c *remote.Client) *remote.Client {
	return c.WithTransport(func(base http.RoundTripper) http.RoundTripper { return redactingTransport{base} })
}

type redactingTransport struct{ base http.RoundTripper }

// RoundTrip implements http.RoundTripper. It drops a body that is not JSON.
func (t redactingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.base.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, remote.MaxAnswerBytes))
	if err != nil {
		return nil, err
	}
	body, _ = redactJSON(body)
	var compact bytes.Buffer
	_ = json.Compact(&compact, body) // indentation could exceed remote.MaxAnswerBytes
	redacted := *response
	redacted.Body, redacted.ContentLength = io.NopCloser(&compact), int64(compact.Len())
	return &redacted, nil
}

var (
	// goroutineHeader matches the first line of a goroutine, up to the labels that the line may have.
	goroutineHeader = regexp.MustCompile(`^(goroutine \d+[^\[]*\[[^\]{]*?)(?: labels:.*|[\]{].*)?$`)
	// arguments matches the end of a line that names a call. The dump may be cut off inside the parentheses.
	arguments = regexp.MustCompile(`\((?:[{_.]|0x)[^()]*\)?$`)
)

// redactGoroutines removes the arguments of calls from a goroutine dump, because small values are printed in full. It
// also removes the goroutines' labels.
func redactGoroutines(dump []byte) ([]byte, error) {
	if !bytes.HasPrefix(dump, []byte("goroutine ")) {
		return nil, errors.New("the answer is not a goroutine dump")
	}
	var out []byte
	for line := range bytes.Lines(dump) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		if bytes.HasPrefix(line, []byte("goroutine ")) {
			line = goroutineHeader.ReplaceAll(line, []byte("$1]:"))
		} else if !bytes.HasPrefix(line, []byte("\t")) {
			line = arguments.ReplaceAll(line, []byte("(...)"))
		}
		out = append(append(out, line...), '\n')
	}
	return out, nil
}

// These are numbers of fields in pprof's profile.proto.
const (
	profileSamples = 2
	profileStrings = 6
	sampleLabels   = 3
)

// profileNames maps the messages of a profile to their fields that refer to its table of strings: the types and units
// of values, the names of the binary and its libraries, and the names of functions and source files.
var profileNames = map[uint64][]uint64{1: {1, 2}, 11: {1, 2}, 3: {5, 6}, 5: {2, 3, 4}}

// profileDefaultType is the field of a profile that names the type of values to show first.
const profileDefaultType = 14

// redactProfile removes the labels from a profile's samples, and empties the strings that only labels have used.
func redactProfile(compressed []byte) ([]byte, error) {
	fields, err := decodeProfile(compressed)
	if err != nil {
		return nil, fmt.Errorf("the answer is not a profile: %w", err)
	}
	used := map[uint64]bool{}
	for i, f := range fields {
		if f.number == profileDefaultType {
			used[f.value] = true
		}
		if f.number != profileSamples && profileNames[f.number] == nil {
			continue
		}
		inner, err := decodeFields(f.data)
		if err != nil {
			return nil, fmt.Errorf("the answer is not a profile: %w", err)
		}
		fields[i].data = nil
		for _, g := range inner {
			if slices.Contains(profileNames[f.number], g.number) {
				used[g.value] = true
			}
			if f.number != profileSamples || g.number != sampleLabels {
				fields[i].data = g.appendTo(fields[i].data)
			}
		}
	}
	var plain []byte
	var index uint64
	for _, f := range fields {
		if f.number == profileStrings {
			if !used[index] {
				f.data = nil
			}
			index++
		}
		plain = f.appendTo(plain)
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err = w.Write(plain)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

func decodeProfile(compressed []byte) ([]protoField, error) {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxDebugBytes+1))
	if err != nil {
		return nil, err
	}
	if len(plain) > maxDebugBytes {
		return nil, errors.New("it is too large")
	}
	return decodeFields(plain)
}

// protoField is a field of a protocol buffer. Profiles have only integers, and fields with a length.
type protoField struct {
	number    uint64
	hasLength bool
	value     uint64
	data      []byte
}

const wireLength = 2

func decodeFields(message []byte) (fields []protoField, _ error) {
	for len(message) > 0 {
		tag, n := binary.Uvarint(message)
		value, m := binary.Uvarint(message[max(n, 0):])
		if n <= 0 || m <= 0 || tag&7&^wireLength != 0 {
			return nil, errors.New("a field is malformed")
		}
		message = message[n+m:]
		f := protoField{number: tag >> 3, hasLength: tag&7 == wireLength, value: value}
		if f.hasLength {
			if value > uint64(len(message)) {
				return nil, io.ErrUnexpectedEOF
			}
			f.data, message = message[:value], message[value:]
		}
		fields = append(fields, f)
	}
	return fields, nil
}

func (f protoField) appendTo(b []byte) []byte {
	if !f.hasLength {
		return binary.AppendUvarint(binary.AppendUvarint(b, f.number<<3), f.value)
	}
	b = binary.AppendUvarint(b, f.number<<3|wireLength)
	return append(binary.AppendUvarint(b, uint64(len(f.data))), f.data...)
}
