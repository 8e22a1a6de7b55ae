package backup

import (
	"bytes"
	"context"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

func TestProgressIsShownOnATerminalOnly(t *testing.T) {
	const eraseLine = "\r\x1b[K"
	for interactive, want := range map[bool]string{
		true: eraseLine + "0s  sent 1.0 MiB of 3.0 MiB" + eraseLine, false: "",
	} {
		synctest.Test(t, func(t *testing.T) {
			var screen bytes.Buffer
			u := &upload{size: 3 << 20}
			restoring := &cli.Output{Messages: &screen, Interactive: interactive}
			stop := restoring.ShowProgress(t.Context(), u.progress)
			u.sent.Add(1 << 20)
			time.Sleep(750 * time.Millisecond)
			stop()
			require.Equal(t, want, screen.String())
		})
	}
}

func TestStalledInputCanBeInterrupted(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	defer w.Close() // first, because on Windows r.Close may wait for the stalled read
	ctx, cancel := context.WithCancel(t.Context())
	go cancel()
	stalled := func(to io.Writer) error { _, err := io.Copy(to, r); return err }
	_, err = interruptible(ctx, stalled).Read(make([]byte, 1))
	require.ErrorIs(t, err, context.Canceled)
}
