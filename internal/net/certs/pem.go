package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/jraft-go/jraft/internal/usertext"
)

// File is a PEM file. Errors refer to it by Name, and never quote Text, which may be secret.
type File struct {
	Name string
	Text []byte
}

// maxFileBytes limits the size of a PEM file. The limit is about seventy times the size of the bundle of all public
// authorities.
const maxFileBytes = 16 << 20

// ReadFile reads a file without parsing it.
func ReadFile(name string) (File, error) {
	f, err := os.Open(name)
	if err != nil {
		return File{Name: name}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(text) > maxFileBytes {
		return File{Name: name}, fmt.Errorf("%s has more than %d MiB, too much for a certificate or "+
			"a key", name, maxFileBytes>>20)
	}
	return File{name, text}, err
}

// Readable returns the file without the PEM blocks that can't be parsed, and an error for each such block.
func (f File) Readable() (_ File, skipped []error) {
	blocks, skipped := f.blocks()
	if len(skipped) > 0 {
		f.Text = nil
		for _, b := range blocks {
			f.Text = append(f.Text, pem.EncodeToMemory(b.Block)...)
		}
	}
	return f, skipped
}

// Certificates returns all certificates in the file. It fails if there is none. Unlike package x509, it also fails if
// a block can't be parsed.
func (f File) Certificates() (all []*x509.Certificate, err error) {
	blocks, skipped := f.blocks()
	if len(skipped) > 0 {
		return nil, skipped[0]
	}
	for _, b := range blocks {
		if b.certificate != nil {
			all = append(all, b.certificate)
		}
	}
	if len(all) == 0 {
		return nil, f.lacks("certificate", blocks)
	}
	return all, nil
}

// key returns the first private key in the file, re-encoded as a single PEM block.
func (f File) key() ([]byte, error) {
	blocks, skipped := f.blocks()
	if len(skipped) > 0 {
		return nil, skipped[0]
	}
	for _, b := range blocks {
		if strings.Contains(b.Type+b.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fmt.Errorf("%s holds an encrypted key: decrypt it with openssl pkey", f.Name)
		}
		if strings.HasSuffix(b.Type, "PRIVATE KEY") {
			return pem.EncodeToMemory(b.Block), nil
		}
	}
	return nil, f.lacks("private key", blocks)
}

// KeyPair reads a chain and the key of its first certificate. Both may be in the same file.
func KeyPair(certificate, key File) (pair tls.Certificate, chain Chain, err error) {
	if chain, err = certificate.Certificates(); err != nil {
		return pair, nil, err
	}
	secret, err := key.key()
	if err != nil {
		return pair, nil, err
	}
	if pair, err = tls.X509KeyPair(chain.PEM(), secret); err != nil {
		return pair, nil, fmt.Errorf("%s with the key %s: %w", certificate.Name, key.Name, err)
	}
	return pair, chain, nil
}

// lacks returns an error that says that the file contains no certificate or key, and what it contains instead.
func (f File) lacks(what string, blocks []block) error {
	var der asn1.RawValue
	_, notDER := asn1.Unmarshal(f.Text, &der)
	decoded, _ := base64.StdEncoding.DecodeString(string(f.Text))
	cause := "no line begins with " + begin
	switch {
	case len(blocks) > 0:
		cause = fmt.Sprintf("it begins with a %.40q block", blocks[0].Type)
	case len(bytes.TrimSpace(f.Text)) == 0:
		cause = "it is empty"
	case notDER == nil && der.Tag == asn1.TagSequence:
		cause = "it is binary (DER or PKCS #12); convert it to PEM with openssl"
	case bytes.Contains(decoded, []byte(begin)):
		cause = "it is PEM in base64; decode it with base64 -d"
	}
	return fmt.Errorf("%s holds no %s: %s", f.Name, what, cause)
}

const (
	begin = "-----BEGIN"
	end   = "-----END"
)

type block struct {
	*pem.Block
	certificate *x509.Certificate // nil if the block is not a certificate
}

// decode parses the lines of one PEM block. An error text has no subject, as in "is cut off or damaged", because the
// caller prepends the block's name.
func decode(lines []byte) (b block, err error) {
	b.Block, _ = pem.Decode(lines)
	if b.Block == nil {
		return b, errors.New("is cut off or damaged")
	}
	switch b.Type {
	case "CERTIFICATE":
		if b.certificate, err = x509.ParseCertificate(b.Bytes); err != nil {
			return b, fmt.Errorf("can't be read: %w", err)
		}
	case "TRUSTED CERTIFICATE", "X509 CERTIFICATE", "PKCS7":
		return b, fmt.Errorf("is a %s, need a CERTIFICATE: convert it with openssl", b.Type)
	}
	return b, nil
}

// blocks returns the file's PEM blocks, and an error for each block that can't be parsed. It ignores text between
// blocks.
func (f File) blocks() (all []block, skipped []error) {
	var open []byte // the lines of the current block
	finish := func() {
		if b, err := decode(open); err != nil {
			skipped = append(skipped, fmt.Errorf("%s: block %d %w", f.Name, len(all)+len(skipped)+1, err))
		} else {
			all = append(all, b)
		}
		open = nil
	}
	for line := range strings.Lines(plainText(f.Text)) {
		line = strings.TrimSpace(line)
		begins := strings.HasPrefix(line, begin)
		if begins && open != nil {
			finish()
		}
		if begins || open != nil {
			open = append(open, line+"\n"...)
		}
		if strings.HasPrefix(line, end) {
			finish()
		}
	}
	if open != nil {
		finish()
	}
	return all, skipped
}

// plainText returns the text of a file, with the line break that is missing where cat has joined two files.
func plainText(b []byte) string {
	return strings.ReplaceAll(usertext.OfFile(b), "-----"+begin, "-----\n"+begin)
}
