// Package manual tests the pages of the manual that show code or list names. It runs the code of the pages in
// docs/library on a real group, and it generates the tables of flags and routes from the code:
//
//	go -C test test ./manual -update
//
// Package tidy checks that each page shows the code that runs here.
package manual
