package mesh_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// files are those of one member.
type files struct{ certificate, key, authorities string }

func newFiles(t *testing.T) files {
	dir := t.TempDir()
	return files{filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"),
		filepath.Join(dir, "ca.crt")}
}

func (f files) option() mesh.Option {
	return mesh.WithTLSFiles(f.certificate, f.key,
		f.authorities)
}

func (f files) write(t *testing.T, own tls.Certificate, roots ...*tls.Certificate) {
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	require.NoError(t, err)
	var trusted string
	for _, root := range roots {
		trusted += pemOf("CERTIFICATE", root.Certificate[0])
	}
	f.replace(t, pemOf("CERTIFICATE", own.Certificate[0]), pemOf("PRIVATE KEY", key), trusted)
}

// replace writes the files in the opposite order to that in which a transport reads them, which it
// may do at any moment. So it never sees the new certificate with the old authorities.
func (f files) replace(t *testing.T, certificate, key, authorities string) {
	meshtest.ReplaceFile(t, f.authorities, authorities)
	meshtest.ReplaceFile(t, f.key, key)
	meshtest.ReplaceFile(t, f.certificate, certificate)
}

func pemOf(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// The files change from one authority to another, and nothing is restarted.
func TestFilesAreReadForEachConnection(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		before, after := meshtest.NewAuthority(t), meshtest.NewAuthority(t)
		ofA, ofB := newFiles(t), newFiles(t)
		write := func(signer *tls.Certificate, roots ...*tls.Certificate) {
			ofA.write(t, meshtest.Issue(t, signer, time.Time{}, "raft://c/A"), roots...)
			ofB.write(t, meshtest.Issue(t, signer, time.Time{}, "raft://c/B"), roots...)
		}
		write(&before, &before)
		a := via.open(t, local, mesh.WithCluster("c"), ofA.option())
		b := via.open(t, local, ofB.option())
		in := meshtest.Member(t, b, "c", "B")
		meshtest.Arrives(t, a, b.Addr(), in)
		reconnect := func() { a.mesh.Disconnect(b.Addr()) }
		write(&before, &before, &after)
		reconnect()
		meshtest.Arrives(t, a, b.Addr(), in)
		write(&after, &after)
		reconnect()
		meshtest.Arrives(t, a, b.Addr(), in)

		old := meshtest.ConfigsOf(meshtest.Issue(t, &before, time.Time{}, "raft://c/D"), &before, &after)
		d := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(old.Both()))
		meshtest.Until(t, func() bool {
			d.Send(b.Addr(), meshtest.Heartbeat(1))
			return d.Stats().Peers[b.Addr()].Failures > 0
		}, "the old authority counts no more")
		require.False(t, d.Stats().Peers[b.Addr()].Connected)
	})
}

func TestUnusableFiles(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		ca := meshtest.NewAuthority(t)
		ofA := newFiles(t)
		_, err := via.listen(local, ofA.option())
		require.ErrorIs(t, err, os.ErrNotExist)
		require.ErrorContains(t, err, ofA.certificate)

		ofA.write(t, meshtest.Issue(t, &ca, time.Time{}, "raft://c/A"))
		_, err = via.listen(local, ofA.option())
		require.ErrorContains(t, err, ofA.authorities+" holds no certificate")

		ofA.write(t, meshtest.Issue(t, &ca, time.Time{}, "raft://c/A"), &ca)
		b := via.open(t, local, mesh.WithTLS(meshtest.ConfigsOf(meshtest.Issue(t, &ca, time.Time{}, "raft://c/B"), &ca).Both()))
		in := meshtest.Member(t, b, "c", "B")
		var logs meshtest.Log
		a := via.open(t, local, mesh.WithCluster("c"), ofA.option(), mesh.WithLogger(logs.Logger()))
		meshtest.Arrives(t, a, b.Addr(), in)

		// A new certificate is there, but its key is not yet.
		next := meshtest.Issue(t, &ca, time.Time{}, "raft://c/A")
		meshtest.ReplaceFile(t, ofA.certificate, pemOf("CERTIFICATE", next.Certificate[0]))
		for range 2 {
			a.mesh.Disconnect(b.Addr())
			meshtest.Arrives(t, a, b.Addr(), in)
		}
		require.Equal(t, 1, logs.Count("stay in use"), "one problem is told once")
		require.Equal(t, 1, logs.Count(filepath.Base(ofA.key)))
	})
}

func TestExpiringCertificateIsReported(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		ca := meshtest.NewAuthority(t)
		own := newFiles(t)
		write := func(left time.Duration) {
			own.write(t, meshtest.Issue(t, &ca, time.Now().Add(left), "raft://c/A"), &ca)
		}
		write(time.Hour) // of two hours
		var logs meshtest.Log
		a := via.openWith(t, func(o *mesh.Options) { o.Times.Certificate = time.Millisecond },
			own.option(),
			mesh.WithLogger(logs.Logger()))
		soon := func() bool { return !a.CertificateExpires().IsZero() }
		write(10 * time.Minute)
		meshtest.Until(t, soon, "three quarters of its time have passed")
		require.WithinDuration(t, time.Now().Add(10*time.Minute), a.CertificateExpires(), time.Minute)
		write(-time.Minute)
		meshtest.Until(t, func() bool { return logs.Count("has expired") == 1 }, "")
		write(time.Hour)
		meshtest.Until(t, func() bool { return !soon() }, "it was renewed")
		require.Equal(t, 1, logs.Count("expires soon"))
	})
}

func TestExpiryWarningClearsSoonAfterRenewal(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		ca, own := meshtest.NewAuthority(t), newFiles(t)
		own.write(t, meshtest.Issue(t, &ca, time.Now().Add(-time.Minute), "raft://c/A"), &ca)
		a := via.openWith(t, func(o *mesh.Options) {
			o.Times.Certificate, o.Times.Renewal = time.Hour, time.Millisecond
		}, own.option())
		meshtest.Until(t, func() bool { return !a.CertificateExpires().IsZero() }, "it has expired")

		own.write(t, meshtest.Issue(t, &ca, time.Now().Add(time.Hour), "raft://c/A"), &ca)

		meshtest.Until(t, func() bool { return a.CertificateExpires().IsZero() }, "it was renewed")
	})
}
