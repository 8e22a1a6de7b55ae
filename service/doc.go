// Package service turns a replicated state machine into a server that is ready for production. You
// write the state, with package typed, and its HTTP routes. The package adds flags and environment
// variables, mutual TLS between members, the autopilot, probes, the web page, the routes for
// raftctl, and graceful shutdown. This is where a program starts:
//
//	config := service.Flags(flag.CommandLine, service.Config{Name: "queue"})
//	flag.Parse()
//	err := service.Run(context.Background(), config, app, func(n *node.Node, mux *http.ServeMux) {
//		mux.HandleFunc("POST /jobs", func(w http.ResponseWriter, r *http.Request) {
//			job, err := enqueue.Do(r.Context(), n, r.FormValue("payload"))
//			service.Reply(w, job, err)
//		})
//	})
//
// Without flags that is a group of one on loopback. https://github.com/jraft-go/jraft/blob/main/docs/service/TUTORIAL.md takes it to
// three machines,
// and [Flags] lists the settings. [RunCluster] runs the same application with many groups, such as
// one for each tenant.
//
// # Safe defaults
//
// On an address other than loopback, a process refuses to start without TLS, unless plain text is requested, and
// without a password for the admin routes. It never bootstraps a group there by itself. On loopback, the admin routes
// only show the status until they have a password. The program's own routes are
// open to whoever reaches the port: authenticate their clients yourself. The duration and size of their requests, and
// the time for reading a response, are limited.
//
// # Using only a part
//
// [RunMachine] runs a plain [fsm.StateMachine]. A program with its own main, or with a [node.Host],
// can use each part without the others: [Flags], [Config.ListenRaft] for the transport,
// [Config.ListenHTTP] for probes, admin routes and graceful shutdown, and [Reply] for errors.
// See https://github.com/jraft-go/jraft/blob/main/docs/service/HTTP.md#serve-a-plain-state-machine.
package service
