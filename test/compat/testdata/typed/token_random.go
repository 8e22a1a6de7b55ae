package main

// NewToken replaces the type of token_plain.go in a version that knows the tag.
type NewToken struct {
	Counter string
	Secret  string `codec:",random"`
}
