//go:build older && !service

package main

// newKVServer is a stub for builds against an old release of the library, which lacks the typed.Map that the key-value
// service needs.
func newKVServer(memberOptions) (system, error) { return nil, errOlder }
