package grpctransport

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/transport"
)

// victim is member B in a process of its own, so that memory, processor time and descriptors are
// its alone. It answers heartbeats, and serves chunks of 1 MiB in group s.
type victim struct {
	*launch.Process
	addr string
}

// The environment of a victim.
const (
	victimPeer  = "JRAFT_TEST_VICTIM_PEER"  // the address of A
	victimCerts = "JRAFT_TEST_VICTIM_CERTS" // a directory; empty: no TLS
	victimFiles = "JRAFT_TEST_VICTIM_FILES" // how many it may have open; empty: as many as the test
)

// startVictim starts one whose heartbeats go to a. own is its certificate; the zero value is none.
func startVictim(t testing.TB, a *Transport, own meshtest.Configs, files int) *victim {
	t.Helper()
	cpu(t) // skips on other systems
	env := []string{victimPeer + "=" + a.Addr()}
	if own.Server != nil {
		env = append(env, victimCerts+"="+writeCerts(t, own))
	}
	if files > 0 {
		env = append(env, victimFiles+"="+strconv.Itoa(files))
	}
	v := &victim{Process: launch.StartPiped(t, "the victim", launch.Self(env))}
	v.addr = v.ask(t, "addr")
	return v
}

// ask has the victim carry out a command, and returns its answer.
func (v *victim) ask(t testing.TB, command string) string {
	t.Helper()
	_, err := fmt.Fprintln(v.Stdin, command)
	require.NoError(t, err)
	line, err := v.Stdout.ReadString('\n')
	require.NoError(t, err)
	return strings.TrimSpace(line)
}

// usage is what a victim has used since it was started.
type usage struct {
	peak        int // MiB of memory
	cpu         time.Duration
	closed, bad uint64 // connections, see Stats
}

func (v *victim) usage(t testing.TB) (u usage) {
	t.Helper()
	_, err := fmt.Sscan(v.ask(t, "usage"), &u.peak, &u.cpu, &u.closed, &u.bad)
	require.NoError(t, err)
	return u
}

// runVictim is the other process's side.
func runVictim() error {
	if files, err := strconv.ParseUint(os.Getenv(victimFiles), 10, 64); err == nil {
		if err := limitOpenFiles(files); err != nil {
			return err
		}
	}
	opts := []Option{WithCluster("c")}
	if dir := os.Getenv(victimCerts); dir != "" {
		own, err := readCerts(dir)
		if err != nil {
			return err
		}
		opts = append(opts, WithTLS(own.Both()))
	}
	b, err := Listen(local, opts...)
	if err != nil {
		return err
	}
	defer b.Close()
	answer := meshtest.Heartbeat(1)
	answer[0].From, answer[0].To = "B", "A"
	echo := &counter{then: func() { b.Send(os.Getenv(victimPeer), answer) }}
	if err := b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, echo); err != nil {
		return err
	}
	chunks := meshtest.ServerFunc(func(context.Context, *transport.Request) ([]byte, error) {
		return bytes.Repeat([]byte{1}, 1<<20), nil
	})
	if err := b.Register(transport.Member{Cluster: "c", Group: "s", ID: "B"}, chunks); err != nil {
		return err
	}
	var files []*os.File
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		switch in.Text() {
		case "addr":
			fmt.Println(b.Addr())
		case "usage":
			used, err := cpuTime()
			if err != nil {
				return err
			}
			s := b.Stats()
			var m runtime.MemStats
			runtime.ReadMemStats(&m) // Sys never falls; the system's own peak starts with the parent's
			fmt.Println(m.Sys>>20, used.Nanoseconds(), s.ClosedConnections, s.BadConnections)
		case "open": // files, until there are no descriptors left
			for {
				f, err := os.Open(os.DevNull)
				if errors.Is(err, syscall.EMFILE) {
					break
				}
				if err != nil {
					return err
				}
				files = append(files, f)
			}
			fmt.Println(len(files))
		case "close":
			for _, f := range files {
				_ = f.Close()
			}
			files = nil
			fmt.Println("done")
		}
	}
	return nil
}

// writeCerts writes a certificate and its authority for a victim.
func writeCerts(t testing.TB, c meshtest.Configs) string {
	dir := t.TempDir()
	own := c.Server.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	require.NoError(t, err)
	ca, err := meshtest.Authority()
	require.NoError(t, err)
	for name, b := range map[string]pem.Block{
		"cert": {Type: "CERTIFICATE", Bytes: own.Certificate[0]},
		"key":  {Type: "PRIVATE KEY", Bytes: key},
		"ca":   {Type: "CERTIFICATE", Bytes: ca.Certificate[0]},
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&b), 0o600))
	}
	return dir
}

func readCerts(dir string) (meshtest.Configs, error) {
	own, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert"), filepath.Join(dir, "key"))
	if err != nil {
		return meshtest.Configs{}, err
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	certs := []tls.Certificate{own}
	return meshtest.Configs{
		Server: &tls.Config{Certificates: certs, ClientCAs: roots},
		Client: &tls.Config{Certificates: certs, RootCAs: roots},
	}, err
}

// pair is member A here, and a victim.
type pair struct {
	a  *Transport
	in *meshtest.Inbox
	b  *victim
}

func newPair(t testing.TB, withTLS bool, files int) *pair {
	opts := []Option{WithCluster("c")}
	var own meshtest.Configs
	if withTLS {
		opts = append(opts, WithTLS(meshtest.TLS(t, "c", "A").Both()))
		own = meshtest.TLS(t, "c", "B")
	}
	p := &pair{a: open(t, local, opts...)}
	p.in = meshtest.Member(t, p.a, "c", "A")
	p.b = startVictim(t, p.a, own, files)
	return p
}

// trip sends heartbeats until one is answered, and returns how long that took.
func (p *pair) trip(t testing.TB) time.Duration {
	t.Helper()
	start := time.Now()
	before := len(p.in.Messages())
	meshtest.Until(t, func() bool {
		p.a.Send(p.b.addr, meshtest.Heartbeat(1))
		return len(p.in.Messages()) > before
	}, "a heartbeat is answered")
	return time.Since(start)
}
