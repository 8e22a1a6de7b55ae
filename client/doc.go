// Package client calls a replicated service over HTTP, and hides the failure of single members. It needs only the
// standard library, and fits any code that takes an [*http.Client]:
//
//	c := &http.Client{Transport: client.New("https://n1:8080", "https://n2:8080", "https://n3:8080")}
//	response, err := c.Post("/jobs", "application/json", bytes.NewReader(job))
//
// [Transport] spreads requests over the members, gives each write an idempotency key, and retries what is safe to retry.
// [Follow] reads a feed, and continues on another member after a failure.
//
// The service is a program of package service.
package client
