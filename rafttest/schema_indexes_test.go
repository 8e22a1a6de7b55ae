package rafttest_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/typed"
)

// indexed returns an application with an index of a Map of the values V, or with none if name is empty.
func indexed[V any](name, field string, opts ...typed.Option) application {
	type store struct{ Items typed.Map[int, V] }
	app := release[store, item, item]()
	if name != "" {
		typed.Index[string](app, name, func(s *store) *typed.Map[int, V] { return &s.Items }, field, opts...)
	}
	return app
}

func TestSchemaJudgesEditsOfIndexesAndKeys(t *testing.T) {
	type (
		book    struct{ Title, Author string }
		renamed struct {
			Name   string `codec:"Title"`
			Author string
		}
		swapped struct{ Author, Title string }
	)
	const safe, breaks = "was written: commit it", "is not compatible"
	none, byTitle, unique := indexed[book]("", ""), indexed[book]("a.b", "Title"), indexed[book]("a.b", "Title", typed.Unique())
	goMap, ordered := release[struct {
		M map[book]int `codec:",small"`
	}, item, item](), release[struct{ M typed.Map[book, int] }, item, item]()
	for name, c := range map[string]struct {
		from, to      application
		verdict, says string
	}{
		"an index is added":         {none, byTitle, safe, `index "a.b" is new`},
		"a unique index is added":   {none, unique, safe, "only once all members run this release"},
		"an index becomes unique":   {byTitle, unique, safe, "is now unique"},
		"its field may be empty":    {byTitle, unique, safe, "needs typed.Where"},
		"an index allows more":      {unique, byTitle, safe, "is no longer unique"},
		"a unique index is removed": {unique, none, safe, "Duplicates are accepted"},
		"an index is replaced":      {byTitle, indexed[book]("c", "Author"), safe, "index c is new"},
		"its field is renamed":      {byTitle, indexed[renamed]("a.b", "Name"), "", ""},
		"it gets another field": {byTitle, indexed[book]("a.b", "Author"), breaks,
			"from state.Items by Title to state.Items by Author"},
		"it gets a condition": {unique, indexed[book]("a.b", "Title", typed.Unique(), typed.Where("!Author")), breaks,
			"by Title where !Author"},
		"the fields of a key are reordered": {ordered, release[struct{ M typed.Map[swapped, int] }, item, item](), breaks,
			"were sorted by Title, Author, and are now sorted by Author, Title"},
		"a Go map with compound keys becomes a Map": {goMap, ordered, breaks, "changes the state's digest"},
		"it does so in a new version": {goMap, release[struct{ M typed.Map[book, int] }, item, item](typed.Since(1)), safe,
			"version has changed"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "schema.txt")
			schemaSays(t, c.from, file)

			says := schemaSays(t, c.to, file)

			require.Equal(t, c.verdict == "", says == "", says)
			require.Contains(t, says, c.verdict)
			require.Contains(t, says, c.says)
		})
	}
}

func TestSchemaAsksForWhereInAUniqueIndexOnANewField(t *testing.T) {
	type (
		before struct{ Mail string }
		after  struct {
			Mail, Lower string
			Phone       *string
			Aliases     []string
		}
		store struct{ Items typed.Map[int, after] }
		pair  struct{ A, B string }
	)
	items := func(s *store) *typed.Map[int, after] { return &s.Items }
	next := func(fields string, opts ...typed.Option) application {
		app := release[store, item, item](typed.Since(2))
		if strings.Contains(fields, ",") {
			typed.Index[pair](app, "new", items, fields, append(opts, typed.Unique())...)
		} else {
			typed.Index[string](app, "new", items, fields, append(opts, typed.Unique())...)
		}
		return app
	}
	const asks, accepts = "Add typed.Where", "keep that check until every member has a later snapshot"
	plain, unique := indexed[before]("", ""), indexed[before]("old", "Mail", typed.Unique())
	for name, c := range map[string]struct {
		from, to application
		says     string
	}{
		"a new field":                 {plain, next("Lower"), asks},
		"a condition on an old field": {plain, next("Lower", typed.Where("Mail")), asks},
		"a negated condition":         {plain, next("Lower", typed.Where("!Phone")), asks},
		"a part of a compound key":    {plain, next("Mail, Lower"), asks},
		"a condition on that field":   {plain, next("Lower", typed.Where("Lower")), accepts},
		"an old field":                {plain, next("Mail"), accepts},
		"a pointer":                   {plain, next("Phone"), accepts},
		"a slice":                     {plain, next("Aliases"), accepts},
		"a unique key is extended":    {unique, next("Mail, Lower"), accepts},
		"a new Map":                   {release[struct{}, item, item](), next("Lower"), accepts},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "schema.txt")
			schemaSays(t, c.from, file)

			require.Contains(t, schemaSays(t, c.to, file), c.says)
			require.Equal(t, c.says == accepts, schemaSays(t, c.to, file) == "")
		})
	}
}
