// Package address reads and checks the addresses of members as people type them. Its checks are for
// new input only: a stored configuration has to load, whatever its addresses are.
package address

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	variable = regexp.MustCompile(`\$|\{\{|%[A-Za-z_]{3,}%`)
	stray    = regexp.MustCompile("^=|[ \"'`“”‘’;,#<>]")
	hostName = regexp.MustCompile(`^(\w[\w-]{0,62}\.)*\w[\w-]{0,62}\.?$`)
)

// CheckText returns an error if addr contains an unprintable character. It is the only check that is possible with a
// custom dialer, whose addresses may have any syntax.
func CheckText(addr string) error {
	for _, r := range addr {
		if !unicode.IsPrint(r) || r == utf8.RuneError {
			return fmt.Errorf("it contains the unprintable character %U", r)
		}
	}
	return nil
}

// Check rejects common typos in an address whose dialer is not known. It accepts forms that only a custom dialer
// understands, such as unix:/run/raft.sock, mem:0, a:8080/raft or, for vsock, 3:70000.
func Check(addr string) error {
	if err := CheckText(addr); err != nil {
		return err
	}
	return CheckStored(addr)
}

// CheckStored is [Check] for an address that another process has accepted. It allows all characters but the control characters,
// because that process may have a later version of Go, for which more characters are printable.
func CheckStored(addr string) error {
	if !utf8.ValidString(addr) || strings.ContainsFunc(addr, unicode.IsControl) {
		return errors.New("it contains an unprintable character")
	}
	if variable.MatchString(addr) {
		return errors.New("it contains a variable that was not expanded")
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || port == "" {
		return errors.New("need host:port")
	}
	for _, part := range []string{host, port} {
		isPath := part[0] == '/' // file names may contain anything
		if s := stray.FindString(part); s != "" && !isPath {
			return fmt.Errorf("it contains %q", s)
		}
	}
	if n, err := strconv.Atoi(port); err == nil && n > math.MaxUint16 && CheckHost(host) == nil {
		return badPort(port)
	}
	return nil
}

// CheckTyped is a stricter [Check] for an address from the command line. It also rejects HTTP URLs, and malformed port
// numbers such as in "host:80x".
func CheckTyped(addr string) error {
	if err := Check(addr); err != nil {
		return err
	}
	if strings.HasPrefix(addr, "http://") || strings.HasPrefix(addr, "https://") {
		return errors.New("need host:port, not a URL")
	}
	host, port, _ := net.SplitHostPort(addr)
	if CheckHost(host) != nil || !strings.ContainsAny(port[:1], "-0123456789") {
		return nil
	}
	if number, path, _ := strings.Cut(port, "/"); path != "" {
		port = number
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || (n == 0 && !isLocal(host)) {
		return badPort(port)
	}
	return nil
}

func isLocal(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return IsLoopback(host) || ip.IsUnspecified()
}

// IsLoopback reports whether host is "localhost" or a loopback IP address. It does no DNS lookup.
func IsLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

// CheckTCP rejects an address that [net.Dial] can never connect to. It does no DNS lookup.
func CheckTCP(addr string) error {
	if err := CheckTyped(addr); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(addr)
	if n, err := net.LookupPort("tcp", port); err != nil || n == 0 {
		return badPort(port)
	}
	return CheckHost(host)
}

// CheckHost returns an error if host is neither a host name nor an IP address.
func CheckHost(host string) error {
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	if !hostName.MatchString(host) || strings.Trim(host, ".0123456789") == "" {
		return fmt.Errorf("%q is neither a host name nor an IP address", host)
	}
	return nil
}

func badPort(port string) error {
	return fmt.Errorf("the port is %q, need a number from 1 to 65535", port)
}
