package service_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// If any code of a program looks up methods by reflection, the linker must keep all exported ones. That adds megabytes
// to every user's binary.
func TestLinkerDropsUnusedMethods(t *testing.T) {
	slow.Test(t)
	program, err := os.ReadFile(launch.Build(t, "testdata/unused"))
	require.NoError(t, err)
	require.True(t, bytes.Contains(program, []byte("the name of a query")))
	require.False(t, bytes.Contains(program, []byte("the text of an unused method")),
		"something calls reflect's Method or Methods, or MethodByName with a variable, as text/template does; "+
			"to find it, run: go build -ldflags=-dumpdep ./service/testdata/unused 2>&1 | grep ReflectMethod")
}
