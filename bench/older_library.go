//go:build older && !service

package main

// newKVServer fails in a build against a release that has no typed.Map.
func newKVServer(memberOptions) (system, error) { return nil, errOlder }
