//go:build older

package systems

import (
	"errors"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/transport"
)

// The script build-baseline compiles this program against an older library. This file has stubs for the systems that
// need the current library.

var errOlder = errors.New("the baseline's release can't run this system")

func newClientStore([]control.Peer, string) (store, error) { return nil, errOlder }
func newRetryingClients() (system, error)                  { return nil, errOlder }
func newBulkMember(MemberOptions) (system, error)          { return nil, errOlder }

func (wire) listenDeflate(string) (transport.Transport, error) { return nil, errOlder }
