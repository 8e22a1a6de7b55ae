package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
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
			_, err := pki.CreateAuthority(args[0])
			switch {
			case errors.Is(err, fs.ErrExist):
				return cli.Failed(fmt.Errorf("%s exists", args[0]), "use it, or choose another name: members "+
					"that trust only the old authority refuse certificates of a new one")
			case errors.Is(err, fs.ErrNotExist):
				return cli.MissingDirectory(args[0])
			case err != nil:
				return err
			}
			return t.Print(map[string]string{"file": args[0]},
				"done. Keep "+args[0]+" away from the members")
		})}
}

func (t *tool) certificateCommand() *cobra.Command {
	var cluster string
	var ids, hosts []string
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
			names := pki.Names{Cluster: strings.TrimSpace(cluster), Hosts: cli.Items(hosts...)}
			for _, id := range cli.Items(ids...) {
				names.IDs = append(names.IDs, raft.PeerID(id))
			}
			return t.makeCertificate(args[0], v, func(a *pki.Authority, dir string, lifetime time.Duration) (pki.Issued, error) {
				return a.Issue(dir, names, lifetime)
			})
		})}
	f := c.Flags()
	f.StringVar(&cluster, "cluster", "", "Options.Cluster of the members; --cluster= if they set none")
	f.StringSliceVar(&ids, "id", nil, "the id of the member; several with commas, if members share a certificate")
	f.StringSliceVar(&hosts, "host", nil, "the name or IP address that other members dial")
	for _, name := range []string{"id", "host"} {
		_ = c.MarkFlagRequired(name)
	}
	return v.flags(c)
}

func (t *tool) renewCommand() *cobra.Command {
	var v validity
	return v.flags(&cobra.Command{Use: "renew DIR", Args: cobra.ExactArgs(1),
		Short: "Renew the certificate in DIR, for the same cluster, ids and hosts",
		Long: `Members that read their certificate from files (grpctransport.WithTLSFiles) use the new one
without a restart.`,
		Example: `  raftctl cert renew tls/n1 --authority authority.pem`,
		RunE: cli.Action(func(_ context.Context, args []string) error {
			return t.makeCertificate(args[0], v, (*pki.Authority).Renew)
		})})
}

// validity holds the flags that say which authority signs a certificate, and for how long.
type validity struct {
	authority string
	days      int
}

func (v *validity) flags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&v.authority, "authority", "", "the file that raftctl cert authority has "+
		"made, or one with the key and the chain of your own")
	c.Flags().IntVar(&v.days, "days", 90, "the number of days until the certificate expires")
	_ = c.MarkFlagRequired("authority")
	return c
}

func (t *tool) makeCertificate(dir string, v validity, issue func(*pki.Authority, string, time.Duration) (pki.Issued, error)) error {
	if v.days < 1 {
		return cli.Failed(fmt.Errorf("--days is %d, so the certificate would have expired already", v.days),
			"use at least 1")
	}
	authority, err := pki.LoadAuthority(v.authority)
	if err != nil {
		return cli.Failed(err, "use --authority with the file that raftctl cert authority has made, or one with "+
			"the key and the chain of your own authority")
	}
	end := time.Now().AddDate(0, 0, v.days)
	issued, err := issue(authority, dir, time.Until(end))
	if err != nil {
		what, next := advice.Split(err)
		// Only the renames of the finished files change the directory.
		if _, isRename := errors.AsType[*os.LinkError](err); isRename {
			return &cli.Failure{Text: what, Changed: "maybe", Code: cli.ExitUnknown, Next: next}
		}
		return cli.Failed(errors.New(what), next)
	}
	note := ""
	if issued.Expires.Unix() < end.Unix() {
		note = ", when its authority expires: replace that before then"
	}
	if issued.ReplacedAuthority {
		note += ". ca.crt was replaced: members of the earlier authority and this one refuse each other"
	}
	var ids []string
	for _, id := range issued.Names.IDs {
		ids = append(ids, string(id))
	}
	return t.Print(map[string]any{"dir": dir, "expires": issued.Expires}, fmt.Sprintf(
		"done. %s has a certificate for %s%s until %s%s",
		dir, strings.Join(ids, ", "), cli.OfCluster(issued.Names.Cluster), issued.Expires.Format(time.DateOnly), note))
}
