// Kv is a replicated key-value store with a plain state machine and sessions. See its README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
)

// state is the replicated state of the member that this process runs.
var state store

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	switch {
	case len(os.Args) == 1:
		err = threeMembers(ctx)
	case os.Args[1] == "member":
		err = member(ctx, &state, os.Args[2:])
	default:
		err = errors.New("usage: kv, for three members on this machine, or kv member --help")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "kv:", err)
		os.Exit(1)
	}
}

// threeMembers runs three members on this machine until ctx ends.
func threeMembers(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var members sync.WaitGroup
	for i := 1; i <= 3; i++ {
		id, clients := fmt.Sprint("n", i), fmt.Sprint("127.0.0.1:820", i)
		cmd := exec.Command(os.Args[0], "member", "--id", id, "--http", clients,
			"--dir", filepath.Join(dir, id),
			"--peers", "n1=127.0.0.1:7201,n2=127.0.0.1:7202,n3=127.0.0.1:7203")
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
		members.Go(func() { fmt.Println(id, "has ended:", cmd.Wait()) })
		fmt.Printf("%s  http://%s  process %d\n", id, clients, cmd.Process.Pid)
	}
	fmt.Print(`
curl -X PUT -d red http://127.0.0.1:8201/kv/color       # prints the version
curl -i http://127.0.0.1:8202/kv/color                  # any member has it
curl -i http://127.0.0.1:8203/kv/color?watch=VERSION    # waits for the next one
http://127.0.0.1:8201/raft/ shows the group.
`)
	members.Wait()
	return nil
}
