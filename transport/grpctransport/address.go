package grpctransport

import "github.com/jraft-go/jraft/internal/address"

// CheckAddr returns an error if the transport could never dial addr. A member calls it before it stores a new
// address. With [WithDialer] or [WithDialOptions], every printable address is accepted.
func (t *Transport) CheckAddr(addr string) error {
	if len(t.o.dialOptions) > 0 {
		return address.CheckText(addr)
	}
	return t.mesh.CheckAddr(addr)
}
