// Package silent uses each feature for the first time while one member is down. It tests that the feature keeps its whole
// guarantee, and that the member gets the same state as the others when it returns.
package silent
