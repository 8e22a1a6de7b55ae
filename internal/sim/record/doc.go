// Package record holds the results of a run: a report, and a trace of its events with a hash that tells whether two
// runs were the same.
package record
