// Package record holds the results of a simulation: a report and an event trace. The trace's hash shows whether two
// simulations were identical.
package record
