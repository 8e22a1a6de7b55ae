// Package namespace runs tests in Linux namespaces of their own, so that they can mount file systems, and use addresses
// beyond loopback that lead nowhere else.
package namespace
