// Package sockets opens the TCP ports of the transports and of package service.
package sockets

import "net"

// Listen is [net.Listen]. A test that has a process to itself replaces it, to run whole services in virtual time.
var Listen = net.Listen
