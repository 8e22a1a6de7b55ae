package pki

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/net/certs"
)

const defaultLifetime = 90 * 24 * time.Hour

// Issued describes a new certificate.
type Issued struct {
	Names Names
	// Expires is earlier than was asked for if the authority expires first.
	Expires time.Time
	// ReplacedAuthority is true if ca.crt had only other authorities, and was replaced. Members of those authorities and
	// of the new one refuse each other.
	ReplacedAuthority bool
}

// Issue writes a certificate to tls.crt in dir, and its key to tls.key. It also writes the authority's certificate to ca.crt,
// unless that file already trusts the authority. It creates dir if necessary, and only the owner can read the files.
//
// A lifetime of 0 means 90 days. Issue writes nothing if peers would refuse the authority, or if dir has a certificate for
// other names.
func (a *Authority) Issue(dir string, names Names, lifetime time.Duration) (Issued, error) {
	names, err := names.cleaned()
	if err != nil {
		return Issued{}, err
	}
	if err := checkReplaced(dir, names); err != nil {
		return Issued{}, err
	}
	return a.issue(dir, names, lifetime, false)
}

// Renew is [Authority.Issue] with the names of the certificate that is in dir. It fails unless ca.crt trusts the authority.
// A member with WithTLSFiles uses the new files without a restart.
func (a *Authority) Renew(dir string, lifetime time.Duration) (Issued, error) {
	names, err := namesIn(dir)
	if err != nil {
		return Issued{}, advice.Add(err, "Name the directory of a certificate, or make one with raftctl cert member or Authority.Issue")
	}
	names, err = names.cleaned()
	if err != nil {
		return Issued{}, err
	}
	return a.issue(dir, names, lifetime, true)
}

// checkReplaced returns an error if dir already has a certificate whose names differ from n.
func checkReplaced(dir string, n Names) error {
	old, err := namesIn(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return advice.Add(err, "Choose another directory, or remove that file")
	}
	if clean, err := old.cleaned(); err == nil {
		old = namesOf(clean.template())
	}
	if old.text() == namesOf(n.template()).text() {
		return nil
	}
	return advice.Add(fmt.Errorf("%s has a certificate for %s", dir, old.text()), "Choose another directory. To "+
		"renew that certificate, run raftctl cert renew "+dir+", or call Authority.Renew. To replace it with one for other "+
		"names, remove "+filepath.Join(dir, certificateFile)+" first")
}

// issue writes the files. If keepTrust is true, it rejects an authority that ca.crt does not trust.
func (a *Authority) issue(dir string, n Names, lifetime time.Duration, keepTrust bool) (Issued, error) {
	if old, err := certificatesIn(filepath.Join(dir, certificateFile)); err == nil {
		a = a.extended(old[1:])
	}
	// The file has several certificates while the CA is being rotated.
	roots, err := certificatesIn(filepath.Join(dir, authoritiesFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Issued{}, advice.Add(err, "Copy ca.crt from another member")
	}
	issued := Issued{Names: n, Expires: time.Now().Add(cmp.Or(lifetime, defaultLifetime))}
	var newRoots certs.Chain
	if !a.chainsTo(roots, n) {
		if keepTrust {
			return Issued{}, advice.Add(fmt.Errorf("ca.crt in %s does not trust %s", dir, a.file),
				"Use the authority of the other members, with its chain. To change it, see docs/SECURITY.md#certificates")
		}
		issued.ReplacedAuthority = len(roots) > 0
		newRoots = a.chain[len(a.chain)-1:]
		roots = newRoots
	}
	limit, err := a.limit(n, roots)
	if err != nil {
		return Issued{}, advice.Add(fmt.Errorf("peers would refuse a certificate from %s: %w", a.file, err),
			"Change the authority, see docs/SECURITY.md#certificates")
	}
	if limit.Before(issued.Expires) {
		issued.Expires = limit.Local()
	}
	chain, key, err := a.certify(n, issued.Expires)
	if err != nil {
		return Issued{}, err
	}
	if err := install(dir, newRoots, chain, key); err != nil {
		return Issued{}, err
	}
	return issued, nil
}
