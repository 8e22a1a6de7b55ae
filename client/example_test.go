package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/jraft-go/jraft/client"
)

// The first member dies with a write, and the client repeats it with the same key.
func Example() {
	keys := make(chan string, 2)
	member := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("Idempotency-Key")
		if len(keys) == 1 {
			panic(http.ErrAbortHandler)
		}
	})
	n1, n2 := httptest.NewServer(member), httptest.NewServer(member)
	defer n1.Close()
	defer n2.Close()

	c := &http.Client{Transport: client.New(n1.URL, n2.URL)}
	response, err := c.Post("/jobs", "application/json", strings.NewReader(`{"payload":"invoice"}`))
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	first, second := <-keys, <-keys
	fmt.Println(response.Status, "with the same key:", first == second)
	// Output: 200 OK with the same key: true
}

func ExampleFollow() {
	type Change struct{ Name string }
	ctx, c := context.Background(), &http.Client{Transport: client.New("https://n1:8080", "https://n2:8080", "https://n3:8080")}

	for event, err := range client.Follow[Change](ctx, c, "/watch?prefix=users/", "") {
		switch {
		case errors.Is(err, client.ErrCursor):
			log.Print("events are missing, so the users have to be listed again")
		case err != nil:
			log.Print(err)
		default:
			fmt.Println(event.Key, "is now called", event.Value.Name)
		}
	}
}
