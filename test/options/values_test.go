package options

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	KiB, MiB, GiB = 1 << 10, 1 << 20, 1 << 30
	ms, sec, hour = int64(time.Millisecond), int64(time.Second), int64(time.Hour)
	most          = math.MaxInt64
)

// config has all that a case can set on one member. A setting names a field by its path, such as "Snapshot.Keep".
type config struct {
	node.Options
	Host      node.HostOptions
	Log       logmanager.SegmentOptions
	SnapStore snapshot.Options
	// Wire has a field for each function With... of the transports that takes a number, or nothing.
	Wire struct {
		MaxMessageBytes, QueueBytes, MaxConnections int
		Compression                                 bool
	}
}

// values are those that a user might give an option, on purpose or by a slip. A float is given in thousandths.
type values struct {
	// good values must give a group that works, without a warning that names the option.
	good []int64
	// bad values must be refused, or cause a warning or an error that names the option.
	bad []int64
}

var on = values{good: []int64{1}}

var table = map[string]values{
	"ElectionTimeout":   {good: []int64{10 * ms, 10 * sec, 30 * sec, hour}, bad: []int64{-1, 5, 1000, ms, 500 * ms * ms, most}},
	"HeartbeatInterval": {good: []int64{ms, 333 * ms, 5 * sec}, bad: []int64{-1, 100, 5000, 100 * ms * ms, most}},
	"SuspicionTimeout":  {good: []int64{3 * ms, 30 * sec, hour}, bad: []int64{-1, 300, 300 * ms * ms, most}},
	"VerifyInterval":    {good: []int64{ms, hour, most}, bad: []int64{-1, 60}},
	"HangTimeout":       {good: []int64{ms, hour, most}, bad: []int64{-1, 30}},
	"ArchiveAge":        {good: []int64{-1, 600 * sec, most}, bad: []int64{30}},
	"ClockDrift":        {good: []int64{1, 500}, bad: []int64{1000}},
	"Bootstrap":         {good: []int64{int64(node.BootstrapIfEmpty)}, bad: []int64{int64(node.BootstrapNever), 3}},
	"FirstIndex":        {good: []int64{1, 2, 1.8e18, 1 << 61}, bad: []int64{1<<62 - 100, 1 << 62, most}},
	"Origin":            {bad: []int64{1}},
	"Version":           {good: []int64{1, math.MaxUint32}},
	"Witness":           on,
	"FollowerCommit":    on,
	"KeepSlowLeader":    on,
	"AllowOverload":     on,
	"LeaseReads":        on,
	"RememberCommit":    on,
	"StrictMembership":  on,
	"MaxCommandBytes":   {good: []int64{1, 64, MiB, 16 * MiB}, bad: []int64{-1, most}},
	"MaxPendingBytes":   {good: []int64{1, 4 * KiB, 4 * MiB, most}, bad: []int64{-1}},

	"Replication.WindowMessages": {good: []int64{1, 2, math.MaxInt32, most}, bad: []int64{-1}},
	"Replication.WindowBytes":    {good: []int64{1, 4 * KiB, GiB, math.MaxInt32, most}, bad: []int64{-1}},
	"Replication.BatchBytes":     {good: []int64{1, 100, 4 * MiB}, bad: []int64{-1, most}},

	"Snapshot.Bytes":           {good: []int64{-1, 1, 4 * KiB, most}},
	"Snapshot.Entries":         {good: []int64{-1, 1, 100, most}},
	"Snapshot.Every":           {good: []int64{ms, hour, most}, bad: []int64{-1, 60}},
	"Snapshot.Keep":            {good: []int64{1, 3, most}, bad: []int64{-1}},
	"Snapshot.TrailingEntries": {good: []int64{-1, 1, most}},
	"Snapshot.TrailingBytes":   {good: []int64{-1, 1, 4 * KiB, most}},
	"Snapshot.CatchUpBytes":    {good: []int64{-1, 1, 4 * KiB, most}},
	"Snapshot.BytesPerSecond":  {good: []int64{-1, 32 * KiB, most}, bad: []int64{100}},

	"Host.MaxPendingBytes":        {good: []int64{64 * KiB, most}, bad: []int64{-1, 128}},
	"Host.SnapshotBytesPerSecond": {good: []int64{-1, 32 * KiB, most}, bad: []int64{100}},
	"Host.MaxGroups":              {good: []int64{1, 1 << 16}, bad: []int64{-1, most}},

	"Log.FirstSegmentBytes": {good: []int64{4 * KiB, 100_001}, bad: []int64{-1, 64, most}},
	"Log.MaxSegmentBytes":   {good: []int64{4 * KiB, MiB + 1, GiB, most}, bad: []int64{-1, 64}},
	"Log.Salt":              {good: []int64{1, most}},
	"SnapStore.Keep":        {good: []int64{1, most}, bad: []int64{-1}},

	"Wire.MaxMessageBytes": {good: []int64{snapshot.MaxReplyBytes, GiB}, bad: []int64{KiB, 64 * KiB, MiB, most}},
	"Wire.QueueBytes":      {good: []int64{2 * MiB, 8 * MiB, most}, bad: []int64{-1, 4 * KiB}},
	"Wire.MaxConnections":  {good: []int64{20, most}, bad: []int64{-1, 1}},
	"Wire.Compression":     on,
}

// permanent lists the options that a member with data can't simply change. Across a restart, their good values too may be
// refused, or cause a warning.
var permanent = []string{"FirstIndex", "Version", "Witness"}

// setting gives one option a value.
type setting struct {
	field string
	value int64
}

// fitted returns s, followed by what a user would set next, after an error had asked for it.
func fitted(s setting) []setting {
	all := []setting{s}
	also := func(needed bool, field string, value int64) {
		if needed && s.value > 0 {
			all = append(all, fitted(setting{field, value})...)
		}
	}
	switch v := s.value; s.field {
	case "HeartbeatInterval":
		also(v > sec/3 && v <= hour, "ElectionTimeout", 3*v)
	case "SuspicionTimeout":
		also(v < 300*ms, "HeartbeatInterval", v/3)
	case "MaxCommandBytes":
		also(v >= 8*MiB && v < GiB, "Wire.MaxMessageBytes", v+KiB)
	case "MaxPendingBytes", "Replication.WindowBytes":
		also(v < 4*MiB, "MaxCommandBytes", v)
	case "Log.MaxSegmentBytes":
		also(v < MiB, "Log.FirstSegmentBytes", v)
	case "Wire.QueueBytes":
		also(v < 8*MiB, "Wire.MaxMessageBytes", v)
	case "Wire.MaxMessageBytes":
		also(v <= 4*MiB, "MaxCommandBytes", v/2)
		also(v <= 512*KiB, "Replication.BatchBytes", v/2)
		also(v > 64*MiB, "Wire.QueueBytes", v)
	}
	return all
}

func (c *config) field(path string) reflect.Value {
	v := reflect.ValueOf(c).Elem()
	for name := range strings.SplitSeq(path, ".") {
		v = v.FieldByName(name)
	}
	return v
}

func (s setting) applyTo(c *config) {
	switch v := c.field(s.field); {
	case v.CanInt() && v.OverflowInt(s.value): // an int of 32 bits
		v.SetInt(math.MaxInt32)
	case v.CanInt():
		v.SetInt(s.value)
	case v.CanUint():
		v.SetUint(uint64(s.value))
	case v.CanFloat():
		v.SetFloat(float64(s.value) / 1000)
	default:
		v.SetBool(s.value != 0)
	}
}

func (s setting) String() string {
	if s.value == most {
		return s.field + "=max"
	}
	var c config
	s.applyTo(&c)
	return fmt.Sprint(s.field, "=", c.field(s.field))
}

// name returns the word by which a warning names the option.
func (s setting) name() string { return s.field[strings.LastIndex(s.field, ".")+1:] }

func (s setting) isTunable() bool {
	first, _, _ := strings.Cut(s.field, ".")
	_, ok := reflect.TypeFor[node.Tuning]().FieldByName(first)
	return ok && s.field != "Snapshot.Keep"
}

// isProcessWide reports whether a Host takes the option from HostOptions instead of Options.
func isProcessWide(field string) bool {
	return slices.Contains([]string{"ElectionTimeout", "HeartbeatInterval", "SuspicionTimeout"}, field)
}

// Every option that is a number or a switch needs values.
func TestEveryOptionHasValues(t *testing.T) {
	var want []string
	var walk func(prefix string, typ reflect.Type)
	walk = func(prefix string, typ reflect.Type) {
		for f := range typ.Fields() {
			switch kind := f.Type.Kind(); {
			case !f.IsExported(), prefix == "Host." && isProcessWide(f.Name):
			case f.Anonymous:
				walk(prefix, f.Type)
			case kind == reflect.Struct:
				walk(prefix+f.Name+".", f.Type)
			case kind <= reflect.Float64:
				want = append(want, prefix+f.Name)
			}
		}
	}
	walk("", reflect.TypeFor[config]())

	var have []string
	for field, v := range table {
		require.NotEmpty(t, slices.Concat(v.good, v.bad), field)
		have = append(have, field)
	}
	require.ElementsMatch(t, want, have, "the options (list A) and the table in values_test.go (list B) differ")
}

// The options of the transports are functions, which reflection does not find.
func TestEveryOptionOfATransportHasValues(t *testing.T) {
	files, err := filepath.Glob("../../transport/*transport/*.go")
	require.NoError(t, err)
	found := 0
	for _, path := range files {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			// WithOpenHealth concerns only the clients of the health service, and WithPlaintext only whether Listen succeeds.
			if !ok || !strings.HasPrefix(f.Name.Name, "With") || f.Name.Name == "WithOpenHealth" || f.Name.Name == "WithPlaintext" {
				continue
			}
			if params := f.Type.Params.List; len(params) == 0 || slices.ContainsFunc(params, isNumberOrSwitch) {
				found++
				require.Contains(t, table, "Wire."+strings.TrimPrefix(f.Name.Name, "With"), path)
			}
		}
	}
	require.NotZero(t, found)
}

func isNumberOrSwitch(param *ast.Field) bool {
	name := types.ExprString(param.Type)
	return name == "time.Duration" || name == "bool" ||
		strings.HasPrefix(name, "int") || strings.HasPrefix(name, "uint") || strings.HasPrefix(name, "float")
}
