package sofajraft_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/jraft-go/jraft/contrib/sofajraft"
	"github.com/jraft-go/jraft/contrib/sofajraft/sofatest"
	"github.com/jraft-go/jraft/node"
)

// A member that joins a group of sofa-jraft as 10.0.0.4:8081.
func Example() {
	if err := runMember(context.Background(), "10.0.0.4:8081", "/var/lib/raft"); err != nil {
		slog.Error("the member has ended", "error", err)
	}
}

func runMember(ctx context.Context, addr, dir string) error {
	// readme:begin
	t, err := sofajraft.Listen(addr, sofajraft.Options{
		Dir: dir + "/transport", Logger: slog.Default(),
	})
	if err != nil {
		return err
	}
	n, err := node.Start(node.Options{
		ID:              t.ID(),
		Group:           "counter", // the groupId of the Java members
		Dir:             dir + "/member",
		StateMachine:    sofatest.NewCounter(), // yours
		Transport:       t,
		MaxCommandBytes: 1 << 20,
		Logger:          slog.Default(),
	})
	if err != nil {
		return errors.Join(err, t.Close())
	}
	t.ServeCLI(n) // for the CliService and RouteTable of Java programs
	// readme:end
	<-ctx.Done()
	return errors.Join(n.Stop(context.Background()), t.Close())
}

// A new member knows no voters. It waits until the leader of the group adds it.
func ExampleListen() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	t, err := sofajraft.Listen("127.0.0.1:0", sofajraft.Options{Dir: dir + "/transport"})
	if err != nil {
		panic(err)
	}
	defer t.Close()
	n, err := node.Start(node.Options{
		ID: t.ID(), Group: "counter", Dir: dir + "/member", StateMachine: sofatest.NewCounter(),
		Transport: t, MaxCommandBytes: 1 << 20,
	})
	if err != nil {
		panic(err)
	}
	defer n.Stop(context.Background())
	fmt.Println(len(n.Status().Configuration.Voters), "voters")
	// Output: 0 voters
}
