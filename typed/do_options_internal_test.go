package typed

import (
	"bytes"
	"log"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAScopeWithoutAKeyIsWarnedOf(t *testing.T) {
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelInfo))
	warnedOfKey.Store(false)

	Key("ann:k1")
	require.Empty(t, logged.String())
	require.Equal(t, "ann:", Key("ann:").key)
	require.Contains(t, logged.String(), "use service.Key")

	logged.Reset()
	Key("bob:")
	require.Empty(t, logged.String())
}
