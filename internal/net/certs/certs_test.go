package certs

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
)

const day = certstest.Day

func file(text string) File { return File{"f.pem", []byte(text)} }

func TestPEMFilesSurviveEditorReformatting(t *testing.T) {
	root := certstest.Authority(t, nil, day)
	own := certstest.Member(t, root, "n1")
	lineEnd := func(end string) func(string) string {
		return func(s string) string { return strings.ReplaceAll(s, "\n", end) }
	}
	wide := func(s string) string { return strings.Join(strings.Split(s, ""), "\x00") }
	for name, saved := range map[string]func(string) string{
		"CRLF": lineEnd("\r\n"), "CR": lineEnd("\r"), "indented": lineEnd("\n \t"),
		"trailing spaces": lineEnd(" \u00a0\n"), "empty lines": lineEnd("\n\n"),
		"no last newline": strings.TrimSpace,
		"BOM":             func(s string) string { return "\ufeff" + s },
		"comments":        func(s string) string { return "Bag Attributes\n# für\n" + s },
		"commented out":   func(s string) string { return "#" + lineEnd("\n#")(root.PEM) + "\n" + s },
		"UTF-16LE":        func(s string) string { return "\xff\xfe" + wide(s) + "\x00" },
		"UTF-16BE":        func(s string) string { return "\xfe\xff\x00" + wide(s) },
		"UTF-16, no BOM":  wide,
	} {
		all := file(saved(own.PEM) + saved(own.KeyPEM) + saved(root.PEM))
		_, chain, err := KeyPair(all, all)
		require.NoError(t, err, name)
		require.Equal(t, own.PEM+root.PEM, string(chain.PEM()), name)
	}
}

func TestUnreadableCertificates(t *testing.T) {
	c := certstest.Authority(t, nil, day)
	short := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw[:99]}))
	for _, row := range []struct{ text, cause string }{
		{c.PEM + c.PEM[:200], "block 2 is cut off"},
		{c.PEM + c.PEM[200:], "block 2 is cut off"},
		{c.PEM[:200] + c.PEM, "block 1 is cut off"},
		{c.PEM[:200] + "\n" + c.PEM, "block 1 is cut off"},
		{c.PEM + c.PEM[:99] + "!" + c.PEM[100:], "block 2 is cut off or damaged"},
		{c.PEM + short, "block 2 can't be read: x509"},
		{c.PEM + strings.ReplaceAll(c.PEM, " CERT", " TRUSTED CERT"), "block 2 is a TRUSTED"},
		{string(c.Raw), "DER"},
		{base64.StdEncoding.EncodeToString([]byte(c.PEM)), "base64 -d"},
		{c.KeyPEM, "PRIVATE KEY"},
		{"\n", "empty"},
	} {
		_, err := file(row.text).Certificates()
		require.ErrorContains(t, err, row.cause)
		require.ErrorContains(t, err, "f.pem")
	}
}

func TestUnreadableKeys(t *testing.T) {
	c := certstest.Authority(t, nil, day)
	der, _ := pem.Decode([]byte(c.KeyPEM))
	for _, row := range []struct{ text, cause string }{
		{strings.ReplaceAll(c.KeyPEM, " PRIVATE", " ENCRYPTED PRIVATE"), "encrypted"},
		{strings.Replace(c.KeyPEM, "\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1), "encrypted"},
		{string(der.Bytes), "DER"},
		{c.PEM, "holds no private key"},
		{certstest.Authority(t, nil, day).KeyPEM, "does not match"},
	} {
		_, _, err := KeyPair(file(c.PEM), file(row.text))
		require.ErrorContains(t, err, row.cause)
	}
}

func TestEarliestExpiryLimitsAChain(t *testing.T) {
	for first, left := range []struct{ issuer, root time.Duration }{
		{200 * day, 300 * day}, {day, 300 * day}, {200 * day, day},
	} {
		root := certstest.Authority(t, nil, left.root)
		issuer := certstest.Authority(t, root, left.issuer)
		path := Chain{certstest.Member(t, issuer, "n1").Certificate, issuer.Certificate, root.Certificate}
		unrelated := certstest.Authority(t, nil, time.Hour)
		chain, roots := path[:2], Pool([]*x509.Certificate{unrelated.Certificate, root.Certificate})

		_, err := chain.Verify(roots, time.Now())
		require.NoError(t, err)
		require.Equal(t, path[first], chain.Limit(roots, time.Now()))

		after := path[first].NotAfter.Add(time.Second)
		_, err = chain.Verify(roots, after)
		require.ErrorContains(t, err, "has expired")
		require.Equal(t, path[first], chain.Limit(roots, after))
	}
}

// What is accepted gives the same certificates when it is written cleanly.
func FuzzFile(f *testing.F) {
	c := certstest.Authority(f, nil, day)
	f.Add("\ufeff" + c.PEM + c.KeyPEM)
	f.Add("\xff\xfe-\x00-")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = file(text).key()
		if all, err := file(text).Certificates(); err == nil {
			again, err := File{Text: Chain(all).PEM()}.Certificates()
			require.NoError(t, err)
			require.Equal(t, all, again)
		}
	})
}
