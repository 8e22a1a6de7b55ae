package check

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/stretchr/testify/require"
)

// history is a Prometheus in memory: what it has scraped, and an engine for queries.
type history struct {
	series map[model.Fingerprint]*series
	last   time.Time // of the last scrape
	engine *promql.Engine
}

type series struct {
	labels  labels.Labels
	samples []chunks.Sample
}

var language = parser.NewParser(parser.Options{})

func newHistory() *history {
	engine := promql.NewEngine(promql.EngineOpts{
		MaxSamples: 1e7, Timeout: time.Minute, LookbackDelta: time.Minute, Parser: language,
	})
	return &history{series: map[model.Fingerprint]*series{}, engine: engine}
}

// scrape adds what the collectors return now.
func (h *history) scrape(t *testing.T, collectors ...prometheus.Collector) {
	h.last = time.Now()
	r := prometheus.NewRegistry()
	r.MustRegister(collectors...)
	families, err := r.Gather()
	require.NoError(t, err)
	at := model.TimeFromUnixNano(h.last.UnixNano())
	samples, err := expfmt.ExtractSamples(&expfmt.DecodeOptions{Timestamp: at}, families...)
	require.NoError(t, err)
	for _, one := range samples {
		id := one.Metric.Fingerprint()
		if h.series[id] == nil {
			names := map[string]string{}
			for name, value := range one.Metric {
				names[string(name)] = string(value)
			}
			h.series[id] = &series{labels: labels.FromMap(names)}
		}
		h.series[id].samples = append(h.series[id].samples, sample{int64(at), float64(one.Value)})
	}
}

// names returns the names of all metrics.
func (h *history) names() (all []string) {
	for _, s := range h.series {
		all = append(all, s.labels.Get("__name__"))
	}
	return all
}

// query returns the result of an expression at that time.
func (h *history) query(t *testing.T, expression string, at time.Time) promql.Vector {
	t.Helper()
	find := func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		found := &set{at: -1}
		for _, s := range h.series {
			if !slices.ContainsFunc(matchers, func(m *labels.Matcher) bool {
				return !m.Matches(s.labels.Get(m.Name))
			}) {
				found.series = append(found.series, storage.NewListSeries(s.labels, s.samples))
			}
		}
		return found
	}
	data := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: find}}
	q, err := h.engine.NewInstantQuery(context.Background(), data, nil, expression, at)
	require.NoError(t, err)
	defer q.Close()
	vector, err := q.Exec(context.Background()).Vector()
	require.NoError(t, err)
	return slices.Clone(vector)
}

// set implements storage.SeriesSet.
type set struct {
	series []storage.Series
	at     int
}

func (s *set) Next() bool                        { s.at++; return s.at < len(s.series) }
func (s *set) At() storage.Series                { return s.series[s.at] }
func (s *set) Err() error                        { return nil }
func (s *set) Warnings() annotations.Annotations { return nil }

// sample implements chunks.Sample.
type sample struct {
	at    int64 // milliseconds
	value float64
}

func (s sample) T() int64                      { return s.at }
func (s sample) ST() int64                     { return 0 }
func (s sample) F() float64                    { return s.value }
func (s sample) H() *histogram.Histogram       { return nil }
func (s sample) FH() *histogram.FloatHistogram { return nil }
func (s sample) Type() chunkenc.ValueType      { return chunkenc.ValFloat }
func (s sample) Copy() chunks.Sample           { return s }
