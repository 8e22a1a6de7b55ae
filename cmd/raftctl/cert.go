package main

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/raft"
)

const certHelp = `With mutual TLS, members talk only to peers whose certificate names a member of the cluster, and was
signed by an authority that they trust. Make one authority for a cluster, and a certificate for
each member. If you have an authority already, use that: docs/SECURITY.md has what certificates need.

If a gRPC service shares its port with Raft, make a second authority for its clients. Create their
certificates with "cert member" too, under any names: that authority never makes a member.

Keep the file of the authority away from the members: whoever has it can pass for any of them.`

func (t *tool) certCommand() *cobra.Command {
	c := &cobra.Command{Use: "cert", GroupID: offline, Long: certHelp,
		Short: "Create or renew the certificates of members"}
	c.AddCommand(t.authorityCommand(), t.certificateCommand(), t.renewCommand())
	return c
}

func (t *tool) authorityCommand() *cobra.Command {
	return &cobra.Command{Use: "authority FILE", Args: cobra.ExactArgs(1),
		Short: "Create a certificate authority: a new file with its certificate and its key, for ten years",
		RunE: cli.Action(func(_ context.Context, args []string) error {
			if args[0] == cli.StandardStream {
				return cli.Failed(errors.New("the key of an authority is not printed"), "name a file")
			}
			if _, err := os.Lstat(args[0]); err == nil {
				return cli.Failed(fmt.Errorf("%s exists", args[0]), "use it, or choose another name: members "+
					"that trust only the old authority refuse certificates of a new one")
			}
			certificate, key, err := sign(nil, &x509.Certificate{
				Subject: pkix.Name{CommonName: "raft"}, KeyUsage: x509.KeyUsageCertSign,
				BasicConstraintsValid: true, IsCA: true, NotAfter: time.Now().AddDate(10, 0, 0),
			})
			if err != nil {
				return err
			}
			if err := cli.WriteFile(args[0], append(certs.Chain{certificate}.PEM(), key...)); err != nil {
				return err
			}
			return t.Print(map[string]string{"file": args[0]},
				"done. Keep "+args[0]+" away from the members")
		})}
}

// names identifies the cluster, members and hosts that a certificate is for.
type names struct {
	cluster    string
	ids, hosts []string
}

// namesOf returns the names in a certificate, sorted.
func namesOf(c *x509.Certificate) (n names) {
	for _, u := range c.URIs {
		if u.Scheme == "raft" {
			n.cluster, n.ids = u.Host, append(n.ids, strings.TrimPrefix(u.Path, "/"))
		}
	}
	n.hosts = slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		n.hosts = append(n.hosts, ip.String())
	}
	slices.Sort(n.ids)
	slices.Sort(n.hosts)
	return n
}

func (n names) members() string { return strings.Join(n.ids, ", ") + cli.OfCluster(n.cluster) }

func (n names) String() string { return n.members() + " at " + strings.Join(n.hosts, ", ") }

// namesIn returns the names in dir/tls.crt.
func namesIn(dir string) (n names, err error) {
	file := filepath.Join(dir, "tls.crt")
	chain, err := cli.CertificatesIn(file)
	if err != nil {
		return n, err
	}
	n = namesOf(chain[0])
	if len(n.ids) == 0 {
		return n, fmt.Errorf("the certificate in %s names no member", file)
	}
	return n, nil
}

// cleaned returns the names as peers will look for them: without spaces, ports or brackets.
func (n names) cleaned() (names, error) {
	n = names{strings.TrimSpace(n.cluster), cli.Items(n.ids...), cli.Items(n.hosts...)}
	if len(n.ids) == 0 || len(n.hosts) == 0 {
		return n, cli.Failed(errors.New("a certificate names a member and its host"), "use --id with Options.ID, and --host")
	}
	err := raft.ValidateCluster(n.cluster)
	for _, id := range n.ids {
		err = errors.Join(err, raft.PeerID(id).Validate())
	}
	if err != nil {
		return n, cli.Failed(err, "correct --id or --cluster")
	}
	if n.cluster != "" && slices.Contains(strings.Split(n.cluster, "."), "") {
		return n, cli.Failed(fmt.Errorf("the URI in a certificate can't hold the cluster id %q, because it "+
			"has a dot at its beginning or end, or two in a row", n.cluster),
			"correct --cluster. If that is the id, use certificates of your own, and WithIdentity")
	}
	for i, host := range n.hosts {
		if address.CheckTCP(host) == nil {
			host, _, _ = net.SplitHostPort(host)
		}
		if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
			host = ip.WithZone("").String()
		}
		if err := address.CheckHost(strings.TrimPrefix(host, "*.")); err != nil {
			return n, cli.Failed(err, "use raftctl cert member with the --host that other members dial")
		}
		n.hosts[i] = strings.TrimSuffix(host, ".")
	}
	return n, nil
}

func (t *tool) certificateCommand() *cobra.Command {
	var n names
	var v validity
	var c *cobra.Command
	c = &cobra.Command{Use: "member DIR", Args: cobra.ExactArgs(1),
		Short: "Create the certificate of a member: tls.crt, tls.key and ca.crt in DIR",
		Example: `  raftctl cert member tls/n1 --authority authority.pem --cluster bank --id n1 ` +
			`--host n1.example.com`,
		RunE: cli.Action(func(_ context.Context, args []string) error {
			// A certificate for the wrong cluster would be noticed only after the restart of all members.
			if !c.Flags().Changed("cluster") {
				return cli.Failed(errors.New("a certificate names the cluster"),
					"use --cluster with Options.Cluster of the members, or --cluster= if they set none")
			}
			n, err := n.cleaned()
			if err != nil {
				return err
			}
			if err := checkReplaced(args[0], n); err != nil {
				return err
			}
			return t.makeCertificate(args[0], n, v)
		})}
	f := c.Flags()
	f.StringVar(&n.cluster, "cluster", "", "Options.Cluster of the members; --cluster= if they set none")
	f.StringSliceVar(&n.ids, "id", nil, "the id of the member; several with commas, if members share a certificate")
	f.StringSliceVar(&n.hosts, "host", nil, "the name or IP address that other members dial")
	for _, name := range []string{"id", "host"} {
		_ = c.MarkFlagRequired(name)
	}
	return v.flags(c)
}

// checkReplaced returns an error if dir already has a certificate whose names differ from n.
func checkReplaced(dir string, n names) error {
	old, err := namesIn(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return cli.Failed(err, "choose another directory, or remove that file")
	}
	if clean, err := old.cleaned(); err == nil {
		old = namesOf(clean.template())
	}
	if old.String() == namesOf(n.template()).String() {
		return nil
	}
	return cli.Failed(fmt.Errorf("%s has a certificate for %v", dir, old), "choose another directory. To "+
		"renew that certificate, run raftctl cert renew "+dir+". To replace it with one for other "+
		"names, remove "+filepath.Join(dir, "tls.crt")+" first")
}

func (t *tool) renewCommand() *cobra.Command {
	var v validity
	return v.flags(&cobra.Command{Use: "renew DIR", Args: cobra.ExactArgs(1),
		Short: "Renew the certificate in DIR, for the same cluster, ids and hosts",
		Long: `Members that read their certificate from files (grpctransport.WithTLSFiles) use the new one
without a restart.`,
		Example: `  raftctl cert renew tls/n1 --authority authority.pem`,
		RunE: cli.Action(func(_ context.Context, args []string) error {
			n, err := namesIn(args[0])
			if err != nil {
				return cli.Failed(err, "name the directory of a certificate, or make one with raftctl cert member")
			}
			if n, err = n.cleaned(); err != nil {
				return err
			}
			v.keepTrust = true
			return t.makeCertificate(args[0], n, v)
		})})
}

// validity holds the flags that say which authority signs a certificate, and for how long.
type validity struct {
	authority string
	days      int
	// keepTrust rejects a signing CA that the existing ca.crt does not trust.
	keepTrust bool
}

func (v *validity) flags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&v.authority, "authority", "", "the file that raftctl cert authority has "+
		"made, or one with the key and the chain of your own")
	c.Flags().IntVar(&v.days, "days", 90, "the number of days until the certificate expires")
	_ = c.MarkFlagRequired("authority")
	return c
}

func (t *tool) makeCertificate(dir string, n names, v validity) error {
	if v.days < 1 {
		return cli.Failed(fmt.Errorf("--days is %d, so the certificate would have expired already", v.days),
			"use at least 1")
	}
	s, err := loadSigner(v.authority, dir)
	if err != nil {
		return err
	}
	roots, trusted, err := s.trustedIn(dir, n)
	if err != nil {
		return err
	}
	if !trusted && v.keepTrust {
		return cli.Failed(fmt.Errorf("ca.crt in %s does not trust %s", dir, v.authority),
			"use the authority of the other members, with its chain. To change it, see "+
				"docs/SECURITY.md#certificates")
	}
	end := time.Now().AddDate(0, 0, v.days)
	if err := certify(dir, v.authority, n, end); err != nil {
		return err
	}
	written, err := cli.CertificatesIn(filepath.Join(dir, "tls.crt"))
	if err != nil {
		return err
	}
	note := ""
	if at := written[0].NotAfter; at.Unix() < end.Unix() {
		end, note = at.Local(), ", when its authority expires: replace that before then"
	}
	if !trusted && roots != nil {
		note += ". ca.crt was replaced: members of the earlier authority and this one refuse each other"
	}
	return t.Print(map[string]any{"dir": dir, "expires": end}, fmt.Sprintf(
		"done. %s has a certificate for %s until %s%s",
		dir, n.members(), end.Format(time.DateOnly), note))
}

// template returns an unsigned certificate for these names.
func (n names) template() *x509.Certificate {
	c := &x509.Certificate{
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, id := range n.ids {
		c.URIs = append(c.URIs, &url.URL{Scheme: "raft", Host: n.cluster, Path: "/" + id})
	}
	if len(n.ids) > 0 {
		c.Subject.CommonName = n.ids[0]
	}
	for _, host := range n.hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	return c
}
