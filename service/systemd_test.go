//go:build unix

package service

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// TestSystemd speaks the service manager's side of sd_notify(3).
func TestSystemd(t *testing.T) {
	slow.Test(t)
	dir, err := os.MkdirTemp("", "sd") // the path of a socket is short
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	manager, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	require.NoError(t, err)
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", manager.LocalAddr().String())
	t.Setenv("WATCHDOG_USEC", "80000")
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getpid()))
	// await returns the messages that come before one.
	await := func(message string) (before string) {
		require.NoError(t, manager.SetReadDeadline(time.Now().Add(time.Minute)))
		for buffer := make([]byte, 4096); ; {
			n, _, err := manager.ReadFrom(buffer)
			require.NoError(t, err, "%s\nwaiting for %s", before, message)
			if string(buffer[:n]) == message {
				return before
			}
			before += string(buffer[:n]) + "\n"
		}
	}

	c := onLoopback(t, "--id=n1", "--voters=1", "--election-timeout=100ms", "--drain=500ms")
	c.Autopilot.Seeds = []string{c.Addr}
	url, stop := runBank(t, c)
	require.NotContains(t, await("STATUS=not ready: the member does not run yet")+await("WATCHDOG=1"),
		"READY")
	require.Equal(t, 200, ask("POST", url+"/raft/bootstrap").status)
	await("READY=1\nSTATUS=ready")

	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	require.NotContains(t, await("WATCHDOG=1")+await("WATCHDOG=1"), "STOPPING")
	require.Equal(t, 200, ask("POST", url+"/deposit/1").status)

	go stop()
	await("STOPPING=1\nSTATUS=shutting down")
}

func TestTheWatchdogOfAnotherProcessIsNotFed(t *testing.T) {
	t.Setenv("WATCHDOG_USEC", "1000000")
	t.Setenv("WATCHDOG_PID", "")
	require.Equal(t, time.Second, newNotifier().watchdog)
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getppid()))
	require.Zero(t, newNotifier().watchdog)
}
