// Frameworks serves one replicated state through two HTTP libraries: huma, which adds validation and an OpenAPI page,
// and connect-go. Both send the statuses of service.Reply or the nearest ones, and so keep the retries of package client.
//
//	go -C examples/frameworks run .
//	curl localhost:8080/users --json '{"name": "ann"}'
//	curl localhost:8080/users.v1.Users/Find --json '"ann"'
//
// The OpenAPI page is http://localhost:8080/docs.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net/http"
	"os"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Users is the replicated state.
type Users struct{ ByName typed.Map[string, User] }

// User is somebody who has signed up.
type User struct {
	ID   int64  `json:"id"`
	Name string `json:"name"`
}

var (
	errNoUser = service.Error(http.StatusNotFound, "there is no such user")

	app    = typed.New[Users](typed.Isolated(), typed.Errors(errNoUser))
	signUp = typed.Command(app, "sign-up", (*Users).SignUp)
	find   = typed.Query(app, "find", (*Users).Find)
)

// SignUp adds a user, unless the name is taken.
func (u *Users) SignUp(_ raft.Entry, name string) (User, error) {
	if _, taken := u.ByName.Get(name); taken {
		return User{}, errors.New("the name is taken")
	}
	user := User{int64(u.ByName.Len() + 1), name}
	u.ByName.Set(name, user)
	return user, nil
}

// Find returns the user with a name.
func (u *Users) Find(name string) (User, error) {
	user, ok := u.ByName.Get(name)
	if !ok {
		return User{}, errNoUser
	}
	return user, nil
}

func routes(n *node.Node, mux *http.ServeMux) {
	humaRoutes(n, mux)
	connectRoutes(n, mux)
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "users"})
	flag.Parse()
	if err := service.Run(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}
