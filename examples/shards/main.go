// Command shards is a sharded key-value service. Each shard is a Raft group, and each process runs
// its share of them in one node.Host.
//
//	shards [--keep]    starts a cluster on this machine, kills a process, adds more, and checks the data
//	shards serve ...   runs one process
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		err = serve(ctx, os.Args[2:])
	} else {
		err = runDemo(ctx, os.Stdout, os.Args[1:])
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "shards:", err)
		os.Exit(1)
	}
}
