package launch

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// roleVariable tells the test binary to be a child: "echo", or the name of a test's own role.
const roleVariable = "JRAFT_TEST_ROLE"

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) != "echo" {
		m.Run()
		return
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	fmt.Fprintln(os.Stderr, "echo is ready")
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			fmt.Println(lines.Text())
		}
	}()
	<-stop
	fmt.Println("goodbye")
}

func startEcho(t *testing.T) *Process {
	p := StartPiped(t, "n1", Self([]string{roleVariable + "=echo"}))
	require.Equal(t, "ready", p.AwaitLog(`echo is (\w+)\n`)[1])
	return p
}

func TestOutputOutlivesTheProcess(t *testing.T) {
	p := startEcho(t)
	p.Freeze()
	fmt.Fprintln(p.Stdin, "hello")
	p.Thaw()
	line, err := p.Stdout.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "hello\n", line)

	p.Stop()
	rest, err := io.ReadAll(p.Stdout)
	require.NoError(t, err)
	require.Equal(t, "goodbye\n", string(rest))
}

func TestProcessEndsWithItsTest(t *testing.T) {
	var p *Process
	t.Run("inner", func(t *testing.T) {
		p = startEcho(t)
		require.False(t, p.Ended())
	})
	require.True(t, p.Ended())
	require.Error(t, p.Wait())
}

func TestFailedTestShowsLogs(t *testing.T) {
	if os.Getenv(roleVariable) == "failure" {
		p := startEcho(t)
		p.Kill()
		p.AwaitLog("never")
	}
	test := Start(t, "test", Rerun(t, roleVariable+"=failure"))
	require.ErrorContains(t, test.Wait(), "exit status 1")
	require.Contains(t, test.Log(), `gave up waiting until n1 logs "never"`)
	require.Regexp(t, `n1 had ended with .*; its log ends with:\s+echo is ready`, test.Log())
}

func TestKilledTestLeavesNoProcess(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux ends a process together with its parent")
	}
	if os.Getenv(roleVariable) == "parent" {
		child := Self([]string{roleVariable + "=echo"})
		child.Stdout = os.Stdout
		p := Start(t, "child", child)
		p.AwaitLog("ready")
		p.Freeze()
		fmt.Fprintln(os.Stderr, "frozen")
		_ = p.Wait()
	}
	parent := StartPiped(t, "parent", Rerun(t, roleVariable+"=parent", "TMPDIR="+t.TempDir()))
	parent.AwaitLog("frozen")
	parent.Kill()
	_, err := io.ReadAll(parent.Stdout) // returns when the child has closed the pipe, too
	require.NoError(t, err)
}

func TestAddrIsFreeAndReserved(t *testing.T) {
	addr := Addr(t)
	require.Error(t, reserve(t, addr))
	l, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestBusyPortIsNotReserved(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	require.Error(t, reserve(t, l.Addr().String()))
}
