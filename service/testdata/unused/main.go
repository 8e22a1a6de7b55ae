// This program links what a user's service does. Its state has a method that nothing calls.
package main

import (
	"context"
	"log"

	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

type State struct{ Counts typed.Map[string, int] }

func (s *State) Count(name string) (int, error) {
	count, _ := s.Counts.Get(name)
	return count, nil
}

func (*State) NeverCalled() string { return "the text of an unused method" }

func main() {
	app := typed.New[State]()
	typed.Query(app, "the name of a query", (*State).Count)
	log.Print(service.Run(context.Background(), &service.Config{}, app, nil))
	log.Print(service.RunCluster(context.Background(), &service.Config{}, app, nil))
}
