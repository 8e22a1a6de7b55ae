package typed_test

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"errors"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type nickname string

// register has a string in each kind of place.
type register struct {
	Last     string
	Balances map[nickname]int
	Owners   map[int]string
	Visitors []struct{ Name *nickname }
	Pair     [2]string
	Cache    string `json:"-"`
}

var registerEdits = map[string]func(s *register, name string){
	"register.Last":            func(s *register, name string) { s.Last = name },
	"register.Balances":        func(s *register, name string) { s.Balances[nickname(name)]++ },
	"register.Owners[]":        func(s *register, name string) { s.Owners[1] = name },
	"register.Visitors[].Name": func(s *register, name string) { s.Visitors = []struct{ Name *nickname }{{new(nickname(name))}} },
	"register.Pair[]":          func(s *register, name string) { s.Pair[1] = name },
}

// lossesAfterCutting stores the first five bytes of a name, and returns the warnings after a snapshot.
func lossesAfterCutting(t *testing.T, name string, edit func(*register, string), opts ...typed.Option) []string {
	app := typed.New[register](append(opts, typed.NoRollback())...)
	enter := typed.Command(app, "enter", func(s *register, _ raft.Entry, name string) (none, error) {
		edit(s, name[:5])
		return none{}, nil
	})
	d := newDirect(t, app.NewMachine())
	must(enter.Do(t.Context(), d, name))
	snapshotOf(d.machines[0])
	return d.machines[0].(bridge.Machine).Losses()
}

func TestStringThatACodecChangesIsReported(t *testing.T) {
	withJSON := typed.Codec(json.Marshal, json.Unmarshal)
	for field, edit := range registerEdits {
		losses := lossesAfterCutting(t, "Renzé", edit, withJSON)
		require.Len(t, losses, 1, field)
		require.Contains(t, losses[0], field+" has a string that is not UTF-8")
		require.Empty(t, lossesAfterCutting(t, "Zoëlle", edit, withJSON), field)
	}
	require.Empty(t, lossesAfterCutting(t, "Renzé", func(s *register, name string) { s.Cache = name }, withJSON))
}

func TestStringThatACodecKeepsIsNotReported(t *testing.T) {
	marshal := func(v any) ([]byte, error) {
		var b bytes.Buffer
		err := gob.NewEncoder(&b).Encode(v)
		return b.Bytes(), err
	}
	unmarshal := func(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }
	// A codec need not support the parts of a state by themselves.
	refusingParts := func(v any) ([]byte, error) {
		if _, isPart := v.(*nickname); isPart {
			return nil, errors.ErrUnsupported
		}
		return marshal(v)
	}
	for field, edit := range registerEdits {
		require.Empty(t, lossesAfterCutting(t, "Renzé", edit), field)
		require.Empty(t, lossesAfterCutting(t, "Renzé", edit, typed.Codec(marshal, unmarshal)), field)
		require.Empty(t, lossesAfterCutting(t, "Renzé", edit, typed.Codec(refusingParts, unmarshal)), field)
	}
}

func TestArgumentThatIsNotUTF8IsStillAccepted(t *testing.T) {
	// The URL makes each call try the codec on its argument.
	type visit struct {
		Name string
		From url.URL
	}
	app := typed.New[register](typed.NoRollback(), typed.Codec(json.Marshal, json.Unmarshal))
	enter := typed.Command(app, "enter", func(s *register, _ raft.Entry, v visit) (string, error) {
		s.Last = v.Name
		return s.Last, nil
	})
	d := newDirect(t, app.NewMachine())
	require.Equal(t, "Renz\uFFFD", must(enter.Do(t.Context(), d, visit{Name: "Renzé"[:5]})))
	require.Empty(t, d.machines[0].(bridge.Machine).Losses())
}
