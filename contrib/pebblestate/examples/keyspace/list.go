package main

import (
	"context"
	"slices"
	"sync"
)

// maxAsked is how many groups one listing asks at the same time.
const maxAsked = 64

// mergePages asks all groups side by side for a page of their keys, and returns the first page of all those keys.
// The first failure cancels the other calls, and fails the listing.
func mergePages(ctx context.Context, pageOf func(ctx context.Context, group string) ([]string, error)) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		calls   sync.WaitGroup
		once    sync.Once
		failure error
	)
	pages, turns := make([][]string, *groups), make(chan struct{}, maxAsked)
	for i := range *groups {
		turns <- struct{}{}
		calls.Go(func() {
			defer func() { <-turns }()
			var err error
			if pages[i], err = pageOf(ctx, groupName(i)); err != nil {
				once.Do(func() { failure = err })
				cancel()
			}
		})
	}
	calls.Wait()
	if failure != nil {
		return nil, failure
	}
	keys := slices.Concat(pages...)
	slices.Sort(keys)
	// An empty page is not nil, so that its JSON is [].
	return append([]string{}, keys[:min(len(keys), pageSize)]...), nil
}
