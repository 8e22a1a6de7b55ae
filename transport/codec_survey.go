package transport

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	// surveyBytes is an upper bound on the size of an encoded Survey.
	surveyBytes = 656
	// maxSurveyBytes limits a received Survey. It leaves space for fields that later releases may add.
	maxSurveyBytes = 2 << 10
)

type wireSurvey struct {
	Reply         bool   `codec:"reply,omitempty"`
	Stamp         uint64 `codec:"stamp,omitempty"`
	Speed         []byte `codec:"speed,omitempty"`
	Yours         []byte `codec:"yours,omitempty"`
	Voters        uint64 `codec:"voters,omitempty"`
	Configuration uint64 `codec:"configuration,omitempty"`
	Leaving       bool   `codec:"leaving,omitempty"`
	Calls         uint64 `codec:"calls,omitempty"`
}

func surveyToWire(b *message.Survey) *wireSurvey {
	return &wireSurvey{b.Reply, uint64(b.Stamp), encodeSpeed(b.Speed), encodeSpeed(b.Yours), b.Voters, uint64(b.Configuration), b.Leaving, b.Calls}
}

func decodeSurvey(body []byte) (raft.Body, error) {
	var w wireSurvey
	if err := decodeMapUpTo(maxSurveyBytes, body, &w, &w.Stamp, &w.Configuration); err != nil {
		return nil, err
	}
	b := &message.Survey{
		Reply: w.Reply, Stamp: time.Duration(w.Stamp), Voters: w.Voters, Configuration: raft.Index(w.Configuration), Leaving: w.Leaving,
		Calls: w.Calls,
	}
	if !decodeSpeed(w.Speed, &b.Speed) || !decodeSpeed(w.Yours, &b.Yours) {
		return nil, corrupt("the figures of a survey are malformed")
	}
	return b, nil
}

// encodeSpeed returns a list of numbers for each figure, in the form of an extension's lists. It returns nil for the zero Speed.
func encodeSpeed(s message.Speed) []byte {
	if s == (message.Speed{}) {
		return nil
	}
	out := make([]byte, 0, extensionRoom)
	for i := range s {
		var f fields
		figureFields(&f, &s[i])
		out = append(append(out, byte(f.n)), f.out[:f.n]...)
	}
	return out
}

func decodeSpeed(b []byte, s *message.Speed) (ok bool) {
	r := reader{b: b}
	for i := 0; i < len(s) && len(r.b) > 0; i++ {
		f := fields{in: r.list(), reading: true}
		figureFields(&f, &s[i])
		if r.bad || f.bad {
			return false
		}
	}
	return true
}

// figureFields encodes the fields of g, or decodes them if f.reading is set.
func figureFields(f *fields, g *message.Figure) {
	f.flag(&g.Slow)
	f.flag(&g.Doubted)
	field(f, &g.Index)
	for _, d := range [...]*time.Duration{&g.Delay, &g.Cost, &g.Busy, &g.Usual, &g.Was, &g.Beside} {
		field(f, d)
		f.bad = f.bad || *d < 0
	}
	if f.reading || g.Fixed != 0 {
		field(f, &g.Fixed)
		f.bad = f.bad || g.Fixed < 0
	}
}
