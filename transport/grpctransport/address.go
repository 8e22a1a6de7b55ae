package grpctransport

import "github.com/jraft-go/jraft/internal/address"

// CheckAddr returns why the transport could never dial an address. A member asks before it stores a
// new one. With [WithDialer] or [WithDialOptions], every printable address passes.
func (t *Transport) CheckAddr(addr string) error {
	if len(t.o.dialOptions) > 0 {
		return address.CheckText(addr)
	}
	return t.mesh.CheckAddr(addr)
}
