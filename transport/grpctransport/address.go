package grpctransport

import "github.com/jraft-go/jraft/internal/address"

// CheckAddr returns why the transport could never dial an address. A member asks before it stores a
// new one. With [WithDialer] or [WithDialOptions], every printable address passes.
func (t *Transport) CheckAddr(addr string) error {
	if t.o.dialer != nil || len(t.o.dialOptions) > 0 {
		return address.CheckText(addr)
	}
	return address.CheckTCP(addr)
}
