package remote

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAdviceForARefusedCertificate(t *testing.T) {
	for advice, cause := range map[string]error{
		"raftctl cert renew": x509.CertificateInvalidError{Reason: x509.Expired},
		CAVariable:           x509.UnknownAuthorityError{},
	} {
		var failure *Failure
		require.ErrorAs(t, noAnswer(&tls.CertificateVerificationError{Err: cause}), &failure)
		require.Contains(t, failure.Next, advice)
	}
}
