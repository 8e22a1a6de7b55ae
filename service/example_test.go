package service_test

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"syscall"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Tickets is the replicated state: how many were sold for each show.
type Tickets struct {
	Sold map[string]int `codec:",small"`
}

func (t *Tickets) Buy(_ raft.Entry, show string) (seat int, err error) {
	if t.Sold[show] == 2 {
		return 0, errSoldOut
	}
	t.Sold[show]++
	return t.Sold[show], nil
}

var (
	errSoldOut = service.Error(http.StatusGone, "sold out")

	app = typed.New[Tickets]()
	buy = typed.Command(app, "buy", (*Tickets).Buy, typed.Errors(errSoldOut))
)

// A service that sells tickets. A real program passes flag.CommandLine to Flags, and runs until it
// gets a signal. This one sends itself three requests, and stops.
func Example() {
	dir, err := os.MkdirTemp("", "tickets")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	flags := flag.NewFlagSet("tickets", flag.ExitOnError)
	config := service.Flags(flags, service.Config{Name: "tickets"})
	_ = flags.Parse([]string{"--dir", dir, "--addr", "127.0.0.1:0", "--http", "127.0.0.1:0"})

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err = service.Run(ctx, config, app, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("POST /shows/{show}", func(w http.ResponseWriter, r *http.Request) {
			seat, err := buy.Do(r.Context(), n, r.PathValue("show"))
			service.Reply(w, seat, err)
		})
		go func() {
			defer stop()
			for range 3 {
				w := httptest.NewRecorder()
				mux.ServeHTTP(w, httptest.NewRequest("POST", "/shows/hamlet", nil))
				fmt.Print(w.Code, " ", w.Body)
			}
		}()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// 200 1
	// 200 2
	// 410 {"error":"sold out"}
}

// A program with its own main, here for a Host with many groups, uses the parts one by one.
func ExampleServer() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "tickets"})
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	server, err := config.ListenHTTP() // probes are answered from here on
	if err != nil {
		log.Fatal(err)
	}
	transport, err := config.ListenRaft()
	if err != nil {
		log.Fatal(err)
	}
	defer transport.Close()
	host, err := node.NewHost(node.HostOptions{
		ID: config.Node.ID, Cluster: config.Node.Cluster, Dir: config.Node.Dir, Transport: transport,
	})
	if err != nil {
		log.Fatal(err)
	}
	server.HandleAdmin(func(opts ...admin.Option) http.Handler {
		return admin.HostHandler(host, opts...)
	})

	mux := http.NewServeMux() // start the groups, and add their routes
	if err := server.Serve(ctx, host, mux); err != nil {
		log.Fatal(err)
	}
}
