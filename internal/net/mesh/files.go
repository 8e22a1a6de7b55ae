package mesh

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// tlsFiles loads, checks and reloads the files of [WithTLSFiles].
type tlsFiles struct {
	o *Options
	// paths names the certificate file, the key file and the CA file, in that order.
	paths [3]string

	mu      sync.Mutex
	used    *fileSet
	cluster string
	groups  map[raft.GroupID]raft.PeerID
	// ids holds the IDs of the local members, for which the certificate must be valid. The value counts the groups that
	// use the ID.
	ids map[raft.PeerID]int
	// host is the host name or IP address at which peers reach this process.
	host        string
	lastWarning string // the problem that was logged last
}

// fileSet is the parsed content of the three TLS files at one time.
type fileSet struct {
	files  [3]certs.File
	chain  certs.Chain
	config *tls.Config
	// skipped has an error for each malformed PEM block.
	skipped []error
	// passed is true if tlsFiles.check has found the certificate valid for all current local members.
	passed bool
}

// WatchCertificate returns a tls.Config.GetCertificate for another server of this process, which clients reach at
// host. It reloads the files in the same way as [WithTLSFiles]. Errors and log lines begin with name.
func WatchCertificate(
	name string, log *slog.Logger, host, certificate, key, authorities string,
) (func(*tls.ClientHelloInfo) (*tls.Certificate, error), error) {
	o := &Options{name: name, Logger: log}
	WithTLSFiles(certificate, key, authorities)(o)
	o.files.host = host
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return &o.files.current().Certificates[0], nil
	}, errors.Join(o.errs...)
}

// register adds a member that peers reach at addr, and logs a warning if peers will reject its certificate. f may be
// nil.
func (f *tlsFiles) register(m transport.Member, addr string) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.groups[m.Group] = m.ID
	f.ids[m.ID]++
	if f.ids[m.ID] > 1 {
		return
	}
	f.cluster, f.used.passed = m.Cluster, false
	f.host, _, _ = net.SplitHostPort(addr)
	f.refresh()
}

// unregister stops requiring the certificate to be valid for the group's local member. f may be nil.
func (f *tlsFiles) unregister(group raft.GroupID) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	id := f.groups[group]
	delete(f.groups, group)
	f.ids[id]--
	if f.ids[id] <= 0 {
		delete(f.ids, id)
	}
}

func (f *tlsFiles) current() *tls.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refresh()
	return f.used.config
}

// refresh reloads the TLS files. It keeps the old certificates if the new files can't be parsed, or if the new
// certificate is invalid while the old one is still valid.
func (f *tlsFiles) refresh() {
	next, err := f.read()
	if err == nil && !next.passed {
		err = f.check(next)
		next.passed = err == nil
	}
	switch {
	case err == nil && len(next.skipped) > 0:
		f.used = next
		f.warn("unreadable blocks in the certificate files are skipped, and peers that need them are "+
			"refused: repair or remove them", errors.Join(next.skipped...))
	case err == nil:
		f.used, f.lastWarning = next, ""
	case next == nil || (next != f.used && f.check(f.used) == nil):
		f.warn("the certificates on disk are not usable, the earlier ones stay in use", err)
	// Neither the old nor the new certificate passes local validation. Use the new one anyway, since peers may trust
	// more CAs than this process does.
	default:
		f.used = next
		f.warn("peers are likely to refuse the certificate of this process: replace it", err)
	}
}

func (f *tlsFiles) warn(message string, err error) {
	if problem := message + err.Error(); problem != f.lastWarning {
		f.lastWarning = problem
		f.o.Logger.Warn(f.o.name+": "+message, "certificate", f.paths[0], "error", err.Error())
	}
}

// read reads and parses the files. It returns f.used if they have not changed.
func (f *tlsFiles) read() (_ *fileSet, err error) {
	var files [3]certs.File
	same := f.used != nil
	for i, path := range f.paths {
		if files[i], err = certs.ReadFile(path); err != nil {
			return nil, fmt.Errorf("read the certificates: %w", err)
		}
		same = same && bytes.Equal(files[i].Text, f.used.files[i].Text)
	}
	if same {
		return f.used, nil
	}
	var readable [3]certs.File
	var skipped []error
	for i, file := range files {
		rest, errs := file.Readable()
		readable[i], skipped = rest, append(skipped, errs...)
	}
	s, err := parseFiles(readable)
	if len(skipped) > 0 && (err != nil || !f.maySkip(len(skipped), s)) {
		return nil, errors.Join(skipped...)
	}
	if err != nil {
		return nil, err
	}
	s.files, s.skipped = files, skipped
	return s, nil
}

// maySkip reports whether the given number of malformed PEM blocks in the TLS files may be ignored.
//
// At startup they may, if the certificate is trusted without them, because existing deployments may have such blocks. A
// reload must not add any, because that suggests a half-written file.
func (f *tlsFiles) maySkip(blocks int, rest *fileSet) bool {
	if f.used != nil {
		return blocks <= len(f.used.skipped)
	}
	_, err := rest.chain.Verify(rest.config.RootCAs, time.Now())
	return !errors.Is(err, certs.ErrUntrusted)
}

func parseFiles(files [3]certs.File) (*fileSet, error) {
	own, chain, err := certs.KeyPair(files[0], files[1])
	if err != nil {
		return nil, err
	}
	authorities, err := files[2].Certificates()
	if err != nil {
		return nil, err
	}
	trusted := certs.Pool(authorities)
	return &fileSet{chain: chain, config: &tls.Config{
		Certificates: []tls.Certificate{own},
		// RootCAs verifies the certificates of the members that this process dials.
		RootCAs:    trusted,
		ClientCAs:  trusted, // verifies the members that dial this process
		MinVersion: tls.VersionTLS13,
	}}, nil
}

// check returns an error if a peer with the same CAs and options would reject the certificate in s.
func (f *tlsFiles) check(s *fileSet) error {
	paths, err := s.chain.Verify(s.config.RootCAs, time.Now())
	if err != nil {
		return err
	}
	state := tls.ConnectionState{Version: tls.VersionTLS13, HandshakeComplete: true,
		PeerCertificates: s.chain, VerifiedChains: paths}
	for _, id := range slices.Sorted(maps.Keys(f.ids)) {
		ids, err := f.o.namedIn(state, f.cluster)
		if err != nil {
			return err
		}
		if !slices.Contains(ids, id) {
			return fmt.Errorf("the certificate is for %v, and this member is %s", ids, id)
		}
	}
	// Skip the host name check if the current certificate fails it too. Peers may be dialing this process under another
	// name than f.host.
	if f.used.chain[0].VerifyHostname(f.host) != nil {
		return nil
	}
	return s.chain[0].VerifyHostname(f.host)
}
