package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Any subject yields a value that gRPC accepts in a header, and any value yields a delay that a timer accepts.
func FuzzCertificateReport(f *testing.F) {
	f.Add("")
	f.Add("Zürich \"1\"\n\x7f")
	f.Add(`-9223372036854775808 9223372036854775807 true "a"`)
	f.Fuzz(func(t *testing.T, text string) {
		c := &x509.Certificate{NotBefore: time.Unix(1, 0), NotAfter: time.Unix(2, 0), Subject: pkix.Name{CommonName: text}}
		_, value := ReportCertificate(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}})
		require.Regexp(t, `^[ -~]*$`, value)
		require.Less(t, len(value), 2<<10)
		require.True(t, parseReport(value).notAfter.Equal(c.NotAfter))

		tr := &Transport{o: &Options{Times: Times{Certificate: time.Minute}}}
		require.Positive(t, tr.recheckDelay(parseReport(text)))
	})
}
