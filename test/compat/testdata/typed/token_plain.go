package main

// NewToken is the argument of the command issue. token_random.go has a later version.
type NewToken struct{ Counter, Secret string }
