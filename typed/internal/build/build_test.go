package build

import (
	"math/big"
	"net/netip"
	"reflect"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	decimal struct {
		Digits *big.Int
		Next   *decimal
	}
	boxed         struct{ Value any }
	tagged[T any] [16]byte
)

// newInfo describes a program to which the types above are those of a dependency.
func newInfo() *Info {
	return &Info{
		GoVersion: "go1.26.0", Main: debug.Module{Path: "shop", Version: "v1.0.0"},
		Deps: []*debug.Module{{Path: "github.com/jraft-go/jraft", Version: "v1.0.0"}, {Path: "example.org/codec", Version: "v1.0.0"}},
	}
}

func TestOnlyTypesWithoutOwnCodeAreImported(t *testing.T) {
	require.True(t, newInfo().IsImported(reflect.TypeFor[netip.Addr]()))
	require.True(t, newInfo().IsImported(reflect.TypeFor[decimal]()))
	require.False(t, newInfo().IsImported(reflect.TypeFor[boxed]()))
	require.False(t, newInfo().IsImported(reflect.TypeFor[tagged[int]]()))
	for name, edit := range map[string]func(*Info){
		"in a nested main module": func(b *Info) { b.Main.Path = b.Deps[0].Path + "/typed" },
		"in a local directory":    func(b *Info) { b.Deps[0].Replace = &debug.Module{Path: "../fork", Version: "(devel)"} },
		"in a workspace":          func(b *Info) { b.Deps[0].Version = "(devel)" },
		"without information":     func(b *Info) { *b = Info{} },
	} {
		b := newInfo()
		edit(b)
		require.False(t, b.IsImported(reflect.TypeFor[decimal]()), name)
	}
}

func TestImportsIDChangesOnlyWithImportedCode(t *testing.T) {
	next := newInfo()
	next.Main.Version, next.Settings = "v2.0.0", []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}}
	require.Equal(t, newInfo().ImportsID(), next.ImportsID())
	require.Empty(t, new(Info).ImportsID())
	for name, edit := range map[string]func(*Info){
		"Go":           func(b *Info) { b.GoVersion = "go1.27.0" },
		"a dependency": func(b *Info) { b.Deps[1].Version = "v1.0.1" },
		"a fork":       func(b *Info) { b.Deps[1].Replace = &debug.Module{Path: "example.org/fork", Version: "v1.0.0"} },
		"tags":         func(b *Info) { b.Settings = []debug.BuildSetting{{Key: "-tags", Value: "compact"}} },
	} {
		b := newInfo()
		edit(b)
		require.NotEqual(t, newInfo().ImportsID(), b.ImportsID(), name)
	}
}
