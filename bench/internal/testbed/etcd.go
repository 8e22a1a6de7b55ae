package testbed

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// EtcdVersion returns the version of etcd's server, or why that program can't be run.
func EtcdVersion(program string) (string, error) {
	text, err := exec.Command(program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%w; -etcd must name etcd's server", err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return strings.Replace(line, " Version:", "", 1), nil
}

// EtcdMember describes one of etcd's servers.
type EtcdMember struct {
	ID string
	// Dir has the files of [WriteCertificates], and the directory data.
	Dir                  string
	PeerAddr, ClientAddr string
	// Founders has an element "ID=https://ADDRESS" for each member.
	Founders []string
}

// IdentityFlags returns the flags that etcd's server and its restore have in common.
func (m EtcdMember) IdentityFlags() []string {
	return []string{"--name", m.ID, "--data-dir", filepath.Join(m.Dir, "data"),
		"--initial-cluster", strings.Join(m.Founders, ","), "--initial-advertise-peer-urls", "https://" + m.PeerAddr}
}

// ServerFlags returns the flags for a server with TLS to its clients, and mutual TLS to its peers.
func (m EtcdMember) ServerFlags() []string {
	cert, key, url := filepath.Join(m.Dir, "tls.crt"), filepath.Join(m.Dir, "tls.key"), "https://"+m.ClientAddr
	return append(m.IdentityFlags(),
		"--listen-peer-urls", "https://"+m.PeerAddr, "--listen-client-urls", url, "--advertise-client-urls", url,
		"--cert-file", cert, "--key-file", key, "--peer-cert-file", cert, "--peer-key-file", key,
		"--peer-trusted-ca-file", filepath.Join(m.Dir, "ca.crt"), "--peer-client-cert-auth")
}
