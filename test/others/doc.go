// Package others contains only tests, which compare this library with etcd's raft. See README.md.
package others
