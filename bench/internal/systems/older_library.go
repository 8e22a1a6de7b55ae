//go:build older && !service

package systems

// newKVServer is a stub for builds against an old release of the library, which lacks the typed.Map that the key-value
// service needs.
func newKVServer(MemberOptions) (system, error) { return nil, errOlder }
