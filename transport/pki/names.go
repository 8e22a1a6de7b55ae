package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/raft"
)

// Names says whom a certificate is for. It needs an ID and a host. For a client, choose any, such as "app" and "localhost".
type Names struct {
	// Cluster is the members' Options.Cluster. It is empty if they set none.
	Cluster string
	// IDs has the member's Options.ID, or several IDs if members share a certificate.
	IDs []raft.PeerID
	// Hosts has the names or IP addresses that other members and clients dial. A port is ignored.
	Hosts []string
}

// namesOf returns the names in a certificate, sorted.
func namesOf(c *x509.Certificate) (n Names) {
	for _, u := range c.URIs {
		if u.Scheme == "raft" {
			n.Cluster, n.IDs = u.Host, append(n.IDs, raft.PeerID(strings.TrimPrefix(u.Path, "/")))
		}
	}
	n.Hosts = slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		n.Hosts = append(n.Hosts, ip.String())
	}
	slices.Sort(n.IDs)
	slices.Sort(n.Hosts)
	return n
}

func (n Names) text() string {
	var ids []string
	for _, id := range n.IDs {
		ids = append(ids, string(id))
	}
	members := strings.Join(ids, ", ")
	if n.Cluster != "" {
		members += " of cluster " + n.Cluster
	}
	return members + " at " + strings.Join(n.Hosts, ", ")
}

// namesIn returns the names in dir/tls.crt.
func namesIn(dir string) (Names, error) {
	file := filepath.Join(dir, certificateFile)
	chain, err := certificatesIn(file)
	if err != nil {
		return Names{}, err
	}
	n := namesOf(chain[0])
	if len(n.IDs) == 0 {
		return n, fmt.Errorf("the certificate in %s names no member", file)
	}
	return n, nil
}

// cleaned returns a copy of the names as peers will look for them: without ports or brackets.
func (n Names) cleaned() (Names, error) {
	n.IDs, n.Hosts = slices.Clone(n.IDs), slices.Clone(n.Hosts)
	if len(n.IDs) == 0 || len(n.Hosts) == 0 {
		return n, advice.Add(errors.New("a certificate names a member and its host"),
			"Use --id and --host, or set Names.IDs and Names.Hosts")
	}
	err := raft.ValidateCluster(n.Cluster)
	for _, id := range n.IDs {
		err = errors.Join(err, id.Validate())
	}
	if err != nil {
		return n, advice.Add(err, "Correct the member's id or the cluster id")
	}
	if n.Cluster != "" && slices.Contains(strings.Split(n.Cluster, "."), "") {
		return n, advice.Add(fmt.Errorf("the URI in a certificate can't hold the cluster id %q, because it "+
			"has a dot at its beginning or end, or two in a row", n.Cluster),
			"Correct the cluster id. If that is the id, use certificates of your own, and WithIdentity")
	}
	for i, host := range n.Hosts {
		if address.CheckTCP(host) == nil {
			host, _, _ = net.SplitHostPort(host)
		}
		if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
			host = ip.WithZone("").String()
		}
		if err := address.CheckHost(strings.TrimPrefix(host, "*.")); err != nil {
			return n, advice.Add(err, "Name the host that other members dial, with --host of raftctl cert member, or in Names.Hosts")
		}
		n.Hosts[i] = strings.TrimSuffix(host, ".")
	}
	return n, nil
}

// template returns an unsigned certificate for these names.
func (n Names) template() *x509.Certificate {
	c := &x509.Certificate{
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, id := range n.IDs {
		c.URIs = append(c.URIs, &url.URL{Scheme: "raft", Host: n.Cluster, Path: "/" + string(id)})
	}
	c.Subject.CommonName = string(n.IDs[0])
	for _, host := range n.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	return c
}
