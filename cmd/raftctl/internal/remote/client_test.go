package remote

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

func TestAdviceForARefusedCertificate(t *testing.T) {
	for advice, cause := range map[string]error{
		"raftctl cert renew": x509.CertificateInvalidError{Reason: x509.Expired},
		caVariable:           x509.UnknownAuthorityError{},
	} {
		var failure *cli.Failure
		require.ErrorAs(t, noAnswer(&tls.CertificateVerificationError{Err: cause}), &failure)
		require.Contains(t, failure.Next, advice)
	}
}

func TestAPasswordCrossesTheNetworkInPlainTextOnlyIfAsked(t *testing.T) {
	t.Setenv(HeaderVariable, "")
	t.Setenv(caVariable, "")
	const header = "Authorization: Bearer horse"
	for _, test := range []struct{ addr, header, want string }{
		{"n1:8080/raft", "", "http://n1:8080/raft"},
		{"localhost:8080/raft", header, "http://localhost:8080/raft"},
		{"ann:horse@[::1]:8080/raft", "", "http://[::1]:8080/raft"},
		{"http://n1:8080/raft", header, "http://n1:8080/raft"},
		{"https://ann:horse@n1:8080/raft", "", "https://n1:8080/raft"},
	} {
		c := &Client{addrs: []string{test.addr}, header: test.header}
		require.NoError(t, c.connect())
		require.Equal(t, []string{test.want}, c.Addrs())
	}
	for _, c := range []*Client{
		{addrs: []string{"n1:8080/raft"}, header: header},
		{addrs: []string{"https://n2:8080/raft,n1:8080/raft"}, header: header},
		{addrs: []string{"ann:horse@n1:8080/raft"}},
	} {
		var failure *cli.Failure
		require.ErrorAs(t, c.connect(), &failure)
		require.Regexp(t, "https://n1:8080/raft .* http://n1:8080/raft ", failure.Next)
		require.NotContains(t, failure.Text+failure.Next, "horse")
	}
	withCA := &Client{addrs: []string{"localhost:8080/raft"}, header: header, ca: "ca.crt"}
	require.ErrorContains(t, withCA.connect(), "has no scheme")
}

func TestVariablesMayHaveQuotesAndACarriageReturn(t *testing.T) {
	for _, form := range []string{`"%s"`, "'%s'\r", "%s\r"} {
		t.Setenv(AddrVariable, fmt.Sprintf(form, "https://n1/raft,https://n2/raft"))
		t.Setenv(HeaderVariable, fmt.Sprintf(form, "Authorization: Bearer horse"))
		t.Setenv(caVariable, fmt.Sprintf(form, ""))
		c, err := FromEnvironment()
		require.NoError(t, err)
		require.Equal(t, []string{"https://n1/raft", "https://n2/raft"}, c.Addrs())
		require.Equal(t, "Authorization: Bearer horse", c.header)
	}
}
