package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"unicode/utf16"
)

// File is a PEM file. Errors call it by its name, and never quote its text.
type File struct {
	Name string
	Text []byte
}

// ReadFile reads a file, and does not look at its text.
func ReadFile(name string) (File, error) {
	text, err := os.ReadFile(name)
	return File{name, text}, err
}

// Certificates returns all certificates of the file, at least one. Package x509 skips a block that
// it can't read; here that is an error.
func (f File) Certificates() (all []*x509.Certificate, err error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for i, b := range blocks {
		switch b.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: block %d: %w", f.Name, i+1, err)
			}
			all = append(all, c)
		case "TRUSTED CERTIFICATE", "X509 CERTIFICATE", "PKCS7":
			return nil, fmt.Errorf("%s: block %d is a %s, need a CERTIFICATE: convert it with openssl",
				f.Name, i+1, b.Type)
		}
	}
	if len(all) == 0 {
		return nil, f.lacks("certificate", blocks)
	}
	return all, nil
}

// key returns the first private key of the file, in clean PEM.
func (f File) key() ([]byte, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if strings.Contains(b.Type+b.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fmt.Errorf("%s holds an encrypted key: decrypt it with openssl pkey", f.Name)
		}
		if strings.HasSuffix(b.Type, "PRIVATE KEY") {
			return pem.EncodeToMemory(b), nil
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

// lacks says what the file holds instead of what is needed.
func (f File) lacks(what string, blocks []*pem.Block) error {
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

// blocks returns every block of the file. Text between blocks is a comment.
func (f File) blocks() (all []*pem.Block, err error) {
	damaged := func() error {
		return fmt.Errorf("%s: block %d is cut off or damaged", f.Name, len(all)+1)
	}
	var open []byte // the lines of the current block
	for line := range strings.Lines(plainText(f.Text)) {
		line = strings.TrimSpace(line)
		begins := strings.HasPrefix(line, begin)
		if begins && open != nil {
			return nil, damaged()
		}
		if begins || open != nil {
			open = append(open, line+"\n"...)
		}
		if strings.HasPrefix(line, end) {
			b, _ := pem.Decode(open)
			if b == nil {
				return nil, damaged()
			}
			all, open = append(all, b), nil
		}
	}
	if open != nil {
		return nil, damaged()
	}
	return all, nil
}

// plainText undoes what editors and shells do to a file: UTF-16, byte order marks, other line ends,
// and the missing line break where cat has joined two files.
func plainText(b []byte) string {
	text := string(b)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(b) >= 2 && order.Uint16(b) == '\ufeff' {
			units := make([]uint16, len(b)/2)
			for i := range units {
				units[i] = order.Uint16(b[2*i:])
			}
			text = string(utf16.Decode(units))
		}
	}
	// Zero bytes are what remains of UTF-16 that was appended to a file in ASCII.
	text = strings.NewReplacer("\ufeff", "", "\x00", "", "\r\n", "\n", "\r", "\n").Replace(text)
	return strings.ReplaceAll(text, "-----"+begin, "-----\n"+begin)
}
