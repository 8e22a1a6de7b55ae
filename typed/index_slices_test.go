package typed_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// This file tests indexes that have a key for each element of a slice.

type (
	album = typed.Map[string, photo]
	photo struct {
		Name, Owner string
		Tags        []string
	}
)

func wholeAlbum(a *album) *album { return a }

func manyTags(n int) (tags []string) {
	for i := range n {
		tags = append(tags, fmt.Sprint("t", i))
	}
	return tags
}

func TestValueWithManyKeysIsReadInLinearTime(t *testing.T) {
	const tags = 500
	byTag := typed.Index[string](typed.New[album](), "tag", wholeAlbum, "Tags")
	var a album
	a.Set("a", photo{Tags: manyTags(tags)})
	a.Set("b", photo{Tags: manyTags(tags)})

	allocations := testing.AllocsPerRun(1, func() {
		first := must(byTag.Page(&a, typed.Prefix("t"), "", 1))
		require.Len(t, must(byTag.Page(&a, typed.Prefix("t"), first.Next, 10)).Items, 1)
		second := must(byTag.List(&a, typed.Prefix("t"), first.Next, 10))
		require.Equal(t, first.Items, must(byTag.List(&a, typed.Prefix("t"), second.Prev, 10)).Items)
	})

	require.Less(t, allocations, 20.0*tags)
}

func TestLoopThatRemovesKeysVisitsEachValueOnce(t *testing.T) {
	byTag := typed.Index[string](typed.New[album](), "tag", wholeAlbum, "Tags")
	var a album
	a.Set("a", photo{Tags: []string{"t1", "t2"}})
	a.Set("b", photo{Tags: []string{"t3"}})

	var visited []string
	for name, p := range byTag.Range(&a, typed.Prefix("t")) {
		visited = append(visited, name)
		a.Set(name, photo{Tags: p.Tags[1:]})
	}

	require.Equal(t, []string{"a", "b"}, visited)
}

func TestCommandThatWouldMakeAnIndexHugeIsRefused(t *testing.T) {
	slow.Test(t)
	type ownerAndTag struct{ Owner, Tag string }
	app := typed.New[album]()
	typed.Index[ownerAndTag](app, "tag", wholeAlbum, "Owner, Tags")
	set := typed.Command(app, "set", func(a *album, _ raft.Entry, p photo) (none, error) {
		a.Set(p.Name, p)
		return none{}, nil
	})
	replace := typed.Command(app, "replace", func(a *album, _ raft.Entry, p photo) (none, error) {
		var fresh album
		fresh.Set(p.Name, p)
		*a = fresh
		return none{}, nil
	})
	long := strings.Repeat("x", 2000)
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, app.NewMachine, quiet).Node("n1")
		for _, command := range []*typed.CommandOf[photo, none]{set, replace} {
			for _, p := range []photo{{Name: long, Tags: manyTags(1000)}, {Owner: long, Tags: manyTags(1000)}} {
				_, err := command.Do(t.Context(), n, p)
				require.ErrorContains(t, err, "would copy 2000 bytes into each of 1000 keys")
				require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			}
			must(command.Do(t.Context(), n, photo{Name: long, Tags: manyTags(100)}))
			must(command.Do(t.Context(), n, photo{Name: long[:256], Tags: manyTags(5000)}))
		}
	})
}
