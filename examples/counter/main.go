// Counter is a complete service on this library: a counter that survives the death of its members.
//
//	go run ./examples/counter
//
// shows that: it starts three members, lets clients increment the counter, kills the leader, and
// compares what the clients were told with what the members have.
//
// The example embeds a member by hand: read machine.go and member.go in the folder service. This file has the commands
// that run and use the service, and package demo has only the demonstration. For a first program of your own, begin
// with examples/plain or examples/settings, or for a typed service with examples/hello.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/jraft-go/jraft/examples/counter/demo"
	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/raft"
)

const usage = `A replicated counter.

  counter                        a demonstration: kill the leader, and see that nothing is lost
  counter --reconfigure          the same, while members join and leave
  counter --snapshot-every 1000  the same, and the killed member comes back by a snapshot
  counter --ui                   a page to watch the group, and to kill members yourself

  counter node --id n1           run a member; n2 and n3 in other terminals
  counter add --delta 5          add to the counter
  counter get                    print the counter; with --from n2 as that member reads it
  counter members                print the members, who leads, and what each has on disk

  counter node --id n4 --join --addr 127.0.0.1:7104
                                 run a new member, which waits to be added
  counter add-member n4 127.0.0.1:7104
                                 add it to the group; with --learner it gets no vote
  counter promote n4             give a learner a vote
  counter transfer n4            hand leadership to a member; without an id to the best one
  counter remove-member n1       remove a member; then its process can be stopped

Each command has --help. Flags of the demonstration:
`

// The group that "counter node" runs, unless --peers says otherwise.
const (
	defaultPeers = "n1=127.0.0.1:7101,n2=127.0.0.1:7102,n3=127.0.0.1:7103"
	defaultHTTP  = "127.0.0.1:8101,127.0.0.1:8102,127.0.0.1:8103"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the program at once
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "counter:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return runDemo(ctx, args)
	}
	command, args := args[0], args[1:]
	switch command {
	case "demo":
		return runDemo(ctx, args)
	case "help":
		return runDemo(ctx, []string{"--help"})
	case "node":
		return runNode(ctx, args)
	}
	return runClient(ctx, command, args)
}

func runDemo(ctx context.Context, args []string) error {
	var o demo.Options
	flags := flag.NewFlagSet("counter", flag.ExitOnError)
	flags.IntVar(&o.Members, "nodes", 3, "`number` of members")
	flags.IntVar(&o.Clients, "clients", 8, "`number` of clients that write concurrently")
	flags.IntVar(&o.Kills, "kills", 1, "`number` of times that the leader is killed")
	flags.DurationVar(&o.Duration, "duration", 0, "`time` of writing (default 5s, and 3s a kill)")
	flags.BoolVar(&o.Reconfigure, "reconfigure", false, "add, replace and remove members under load")
	flags.BoolVar(&o.TLS, "tls", false,
		"authenticate members with TLS certificates that are created for this run")
	flags.BoolVar(&o.Serve, "serve", false, "keep the members running at the end")
	flags.BoolVar(&o.UI, "ui", false,
		"serve a page that shows the group, with buttons that kill, pause and cut off members")
	flags.BoolVar(&o.JSON, "json", false, "print the result as JSON, and everything else to stderr")
	flags.BoolVar(&o.Keep, "keep", false, "keep the data and logs of the members at the end")
	tuningFlags(flags, &o.ElectionTimeout, &o.SnapshotEvery)
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), usage)
		flags.PrintDefaults()
	}
	_ = flags.Parse(args)
	if o.Reconfigure {
		o.Members = 3
	}
	if o.Members < 1 || (o.Kills > 0 && o.Members < 3) {
		return errors.New("--nodes must be 3 or more: a group of fewer members can't lose one")
	}
	return demo.Run(ctx, o)
}

// runClient runs the commands that talk to a running group.
func runClient(ctx context.Context, command string, args []string) error {
	flags := flag.NewFlagSet("counter "+command, flag.ExitOnError)
	http := flags.String("http", defaultHTTP, "`addresses` where members serve clients")
	delta := flags.Int64("delta", 1, "the amount that the add command adds to the counter")
	learner := flags.Bool("learner", false, "add-member adds a member that has no vote")
	from := flags.String("from", "", "ask the member with this `id`")
	rest := parse(flags, args)
	ctx, cancel := context.WithTimeout(ctx, service.ChangeTimeout)
	defer cancel()
	g, named := parseGroup(*http)
	if *from != "" {
		var err error
		if g, err = g.only(ctx, raft.PeerID(*from), named); err != nil {
			return err
		}
	}

	switch n := len(rest); {
	case command == "add" && n == 0:
		return g.add(ctx, *delta)
	case command == "get" && n == 0:
		return g.get(ctx)
	case command == "members" && n == 0:
		return g.printMembers(ctx)
	case command == "transfer" && n <= 1:
		return g.transfer(ctx, strings.Join(rest, ""))
	case command == "add-member" && n == 2 && *learner:
		return g.change(ctx, "learner", rest[0]+"="+rest[1])
	case command == "add-member" && n == 2:
		return g.change(ctx, "add", rest[0]+"="+rest[1])
	case command == "promote" && n == 1:
		return g.change(ctx, "promote", rest[0])
	case command == "remove-member" && n == 1:
		return g.change(ctx, "remove", rest[0])
	}
	return fmt.Errorf("there is no command %q with %d arguments, see counter --help", command,
		len(rest))
}

// parse reads flags, and returns the arguments between and after them.
func parse(flags *flag.FlagSet, args []string) (rest []string) {
	_ = flags.Parse(args) // ends the program when there is an error
	for flags.NArg() > 0 {
		rest = append(rest, flags.Arg(0))
		_ = flags.Parse(flags.Args()[1:])
	}
	return rest
}
