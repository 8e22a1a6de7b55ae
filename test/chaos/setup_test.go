//go:build unix

package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Setup is how the members of a group are put together. An empty field means the first of its choices.
type Setup struct{ Log, Snapshots, Dir, Server, TLS, Hooks string }

const (
	logDefault  = "default"
	logBolt     = "bbolt"
	logSegments = "segments" // the default store, opened by the program outside Dir
	logOwn      = "own"      // a journal
	logLink     = "link"     // Dir/log is a symbolic link

	snapshotsInDir     = "dir"
	snapshotsElsewhere = "elsewhere" // Options.Snapshots
	snapshotsLink      = "link"      // Dir/snapshot is a symbolic link

	dirGiven = "given"
	dirNone  = "none"

	serverGRPC   = "grpc"
	serverShared = "shared" // the program's own gRPC server
	serverTCP    = "tcp"

	tlsFiles     = "files"
	tlsCallbacks = "callbacks" // WithTLS, with GetCertificate and GetClientCertificate
	tlsSPIFFE    = "spiffe"    // WithTLSFunc and WithIdentity, with SPIFFE IDs in the certificates

	hooksOff = "off"
	hooksOn  = "on" // see hooks_test.go
)

// choice is one field of Setup, and its flag.
type choice struct {
	flag, about string
	values      []string
	field       func(*Setup) *string
}

var choices = []choice{
	{"log", "the log store", []string{logDefault, logBolt, logSegments, logOwn, logLink}, func(s *Setup) *string { return &s.Log }},
	{"snapshots", "the place of the snapshots", []string{snapshotsInDir, snapshotsElsewhere, snapshotsLink},
		func(s *Setup) *string { return &s.Snapshots }},
	{"dir", "whether a member has a Dir although its log and snapshots are elsewhere", []string{dirGiven, dirNone},
		func(s *Setup) *string { return &s.Dir }},
	{"server", "the transport and its server", []string{serverGRPC, serverShared, serverTCP}, func(s *Setup) *string { return &s.Server }},
	{"tls", "the source of certificates", []string{tlsFiles, tlsCallbacks, tlsSPIFFE}, func(s *Setup) *string { return &s.TLS }},
	{"hooks", "whether members have a listener, interceptors and authorization of their own", []string{hooksOff, hooksOn},
		func(s *Setup) *string { return &s.Hooks }},
}

// forced has the choices that flags have made.
var forced Setup

func init() {
	for _, c := range choices {
		list := strings.Join(c.values, ", ")
		flag.Func(c.flag, c.about+" in TestLongChaos: "+list+"; by default the seed decides", func(value string) error {
			if !slices.Contains(c.values, value) {
				return fmt.Errorf("want one of %s", list)
			}
			*c.field(&forced) = value
			return nil
		})
	}
}

// drawSetup draws the choices that no flag has made. Unless a flag chooses the server, tcp says which transport it is.
func drawSetup(r *rand.Rand, tcp bool) (s Setup) {
	for _, c := range choices {
		*c.field(&s) = c.values[r.IntN(len(c.values))]
	}
	s.Server = []string{serverGRPC, serverShared}[r.IntN(2)]
	if tcp {
		s.Server = serverTCP
	}
	for _, c := range choices {
		if value := *c.field(&forced); value != "" {
			*c.field(&s) = value
		}
	}
	if !s.hasStore() || s.Snapshots != snapshotsElsewhere {
		s.Dir = dirGiven
	}
	return s
}

// hasStore reports whether members have Options.Store.
func (s Setup) hasStore() bool { return s.Log == logBolt || s.Log == logSegments || s.Log == logOwn }

// flags returns the flags that force the setup, each after a space.
func (s Setup) flags() (text string) {
	for _, c := range choices {
		if value := *c.field(&s); value != "" {
			text += " -" + c.flag + " " + value
		}
	}
	return text
}

// everySetup has every choice, apart from the default log, which the other tests use.
var everySetup = []Setup{
	{logBolt, snapshotsInDir, dirGiven, serverShared, tlsFiles, hooksOn},
	{logOwn, snapshotsElsewhere, dirNone, serverGRPC, tlsSPIFFE, hooksOn},
	{logSegments, snapshotsElsewhere, dirGiven, serverShared, tlsCallbacks, hooksOff},
	{logLink, snapshotsLink, dirGiven, serverTCP, tlsSPIFFE, hooksOn},
}

// TestLongEverySetup lets each choice meet each fault once, whatever the seed is.
func TestLongEverySetup(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it takes about a minute: set JRAFT_LONG=1")
	}
	for _, setup := range everySetup {
		t.Run(setup.Log, func(t *testing.T) {
			t.Parallel()
			runChaos(t, 3, Settings{Setup: setup}, 0)
		})
	}
}

func TestEverySetupHasEveryChoice(t *testing.T) {
	for _, c := range choices {
		for _, value := range c.values {
			isUsed := slices.ContainsFunc(everySetup, func(s Setup) bool { return *c.field(&s) == value })
			require.True(t, isUsed || value == logDefault, "-%s %s", c.flag, value)
		}
	}
}
