package main

import "github.com/jraft-go/jraft/transport/grpctransport"

// A program that is built with this file compresses.
func init() { grpcOptions = append(grpcOptions, grpctransport.WithCompression()) }
