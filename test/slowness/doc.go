// Package slowness makes one machine slow, in virtual time, and tests what the users of the other machines get. It covers
// single members, Hosts and clusters through the public API.
package slowness
