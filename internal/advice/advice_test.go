package advice

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSplit(t *testing.T) {
	err := fmt.Errorf("open a. b: %w (twice)", Add(io.EOF, "Keep it. Then retry"))
	require.EqualError(t, err, "open a. b: EOF. Keep it. Then retry (twice)")
	require.ErrorIs(t, err, io.EOF)

	what, text := Split(err)
	require.Equal(t, []string{"open a. b: EOF (twice)", "Keep it. Then retry"}, []string{what, text})
	what, text = Split(io.EOF)
	require.Equal(t, []string{"EOF", ""}, []string{what, text})
}
