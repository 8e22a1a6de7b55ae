//go:build !unix

package main

import (
	"log"
	"time"
)

func cpuTime() time.Duration {
	log.Fatal("width: measuring CPU time needs a Unix")
	return 0
}
