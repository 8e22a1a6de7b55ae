//go:build older

package main

import (
	"errors"

	"github.com/jraft-go/jraft/transport"
)

// The script build-baseline compiles this program against an older library. This file has stubs for the systems that
// need the current library.

var errOlder = errors.New("the baseline's release can't run this system")

func newClientStore([]peer, string) (store, error) { return nil, errOlder }
func newRetryingClients() (system, error)          { return nil, errOlder }
func newBulkMember(memberOptions) (system, error)  { return nil, errOlder }

func (wire) listenDeflate(string) (transport.Transport, error) { return nil, errOlder }
