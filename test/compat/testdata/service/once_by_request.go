package main

import (
	"net/http"
	"time"

	"github.com/jraft-go/jraft/node"
)

// once lets the query stand for the request, which has no effect on the command.
func once(r *http.Request) []node.ApplyOption {
	return []node.ApplyOption{node.OnceByRequest(r.Header.Get("Idempotency-Key"), time.Time{}, []byte(r.URL.RawQuery))}
}
