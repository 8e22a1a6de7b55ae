package service

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/duration"
	"github.com/jraft-go/jraft/internal/usertext"
)

// Flags adds the flags of a service to a set, and returns the Config that parsing the set fills.
// The fields of defaults that are set replace the defaults below. Its Name is required.
//
//	--id                  the name of this member, for ever; required with seeds, otherwise n1
//	--dir                 the directory for its data; required with seeds, otherwise data/CLUSTER
//	--cluster             the name of the cluster, as in the certificates; default: Name
//	--addr                where other members reach this one; default 127.0.0.1:7000
//	--listen              where it listens for them; default: --addr
//	--http                where it serves clients, probes and operators; default 127.0.0.1:8080
//	--tls                 the directory with tls.crt, tls.key and ca.crt
//	--plain-raft          let members talk beyond loopback without TLS
//	--plain-ports         while the group turns TLS on: the members' ports that have no TLS
//	--plain-http          serve HTTP instead of HTTPS, also beyond loopback
//	--compress-raft       compress entries and snapshots between the members that have this flag
//	--typed-state         memory or disk; default: disk if the program sets Node.State
//	--typed-archive-age   how long deleted data may stay on the disk, such as 30d; off is no archive
//	--remember-commit     after a restart, have the state for stale reads even without a quorum
//	--seeds               the --addr of the first machines, with commas; otherwise a group of one
//	--seed-name           instead of --seeds, a name:port that resolves to all machines
//	--voters              how many members vote; default 3
//	--witness             vote and keep the log, but hold no state and serve no clients
//	--witness-limit       how much log a witness keeps for a voter that is down; default 4GiB
//	--dead-after          when a silent member is replaced; default 10m, and 0 is never
//	--label               key=value about this member, such as zone=a; may be repeated, or a list
//	--election-timeout    default 1s
//	--follower-commit     among three voters, a write on a follower takes one round trip
//	--keep-slow-leader    a leader on a slow machine is reported, but does not hand over
//	--allow-overload      turns the throttle off, so an overload may outlast its callers
//	--typed-hang-timeout  when an atomic command counts as one that never returns; default 1m
//	--verify              the time between comparisons of the states; 0 is never. Default: about
//	                      an hour after a change, if that holds up nothing; never for a plain state machine
//	--hold-version        keeps the group at an older version of the commands, for a rollback
//	--request-timeout     default 10s, and 0 is none
//	--request-body-limit  the longest body of a request; default 32MiB, and 0 is no limit
//	--drain               for how long readiness fails before a graceful shutdown; default 0
//
// Each flag may also be given by an environment variable that begins with the Name: for the service
// "queue", --dead-after is QUEUE_DEAD_AFTER. The command line wins, and an empty variable counts as
// unset. The password has no flag, because other users can see command lines: it is QUEUE_PASSWORD,
// or else in the file that JRAFT_PASSWORD_FILE names, whatever the service is called. The
// one for metrics is QUEUE_METRICS_PASSWORD, or in JRAFT_METRICS_PASSWORD_FILE.
// Spaces, line ends and quotes around a value are dropped. If a variable can't be read, or a stray
// word has kept flags from being parsed, [Run] and the methods of Config fail.
//
// By default the autopilot admits every machine that the transport lets in.
func Flags(set *flag.FlagSet, defaults Config) *Config {
	c := &defaults
	c.Node.Labels = maps.Clone(c.Node.Labels)
	c.Password = cmp.Or(c.readSecret("password"), c.Password)
	c.MetricsPassword = cmp.Or(c.readSecret("metrics-password"), c.MetricsPassword)
	c.Autopilot.Expect = cmp.Or(c.Autopilot.Expect, 3)
	if c.Autopilot.Admit == nil {
		c.Autopilot.Admit = autopilot.AdmitAll
	}
	var own flag.FlagSet
	c.defineProcess(&own)
	c.defineGroup(&own)
	c.commandLine = &commandLine{set: set}
	own.VisitAll(func(f *flag.Flag) {
		name, path := c.variable(f.Name), f.Name == "dir" || f.Name == "tls"
		set.Var(setting{f.Value, c.commandLine, path}, f.Name, f.Usage+" [$"+name+"]")
		if f.DefValue == "false" || f.DefValue == "0" {
			set.Lookup(f.Name).DefValue = "" // omit the default from the help text
		}
		if value := os.Getenv(name); usertext.Clean(value) != "" {
			if err := (setting{f.Value, nil, path}).Set(value); err != nil {
				c.environment = errors.Join(c.environment,
					fmt.Errorf("service: %s=%q is no value for --%s: %w", name, value, f.Name, err))
			}
		}
	})
	return c
}

// readSecret returns a secret from the environment variable <SERVICE>_<NAME>. If that is empty, it reads the file whose
// path is in the variable JRAFT_<NAME>_FILE.
func (c *Config) readSecret(name string) string {
	fileVariable := variableName("jraft_" + name + "_file")
	secret, file := os.Getenv(c.variable(name)), usertext.Clean(os.Getenv(fileVariable))
	if secret != "" || file == "" {
		return secret
	}
	content, err := os.ReadFile(file)
	text := usertext.OfFile(content)
	if err == nil && usertext.Clean(text) == "" {
		err = fmt.Errorf("%s is empty", file)
	}
	if err != nil {
		c.environment = errors.Join(c.environment, fmt.Errorf("service: %s: %w", fileVariable, err))
	}
	return text
}

func (c *Config) defineProcess(f *flag.FlagSet) {
	n := &c.Node
	f.StringVar((*string)(&n.ID), "id", string(n.ID),
		"`name` of this member, which must never change; a group of one needs none")
	f.StringVar(&n.Dir, "dir", n.Dir,
		"`directory` for this member's log and snapshots; a group of one uses data/CLUSTER by default")
	f.StringVar(&n.Cluster, "cluster", c.cluster(), "`name` of the cluster, as in the certificates")
	f.StringVar(&c.Addr, "addr", c.Addr,
		"`host:port` at which other members reach this one; otherwise "+defaultAddr)
	f.StringVar(&c.Listen, "listen", c.Listen, "`host:port` to listen on for other members; by default --addr")
	f.StringVar(&c.HTTP, "http", c.httpAddr(), "`host:port` for clients, probes and operators, "+
		"whose password is $"+c.variable("password"))
	f.StringVar(&c.TLS, "tls", c.TLS, "`directory` with tls.crt, tls.key and ca.crt")
	f.BoolVar(&c.PlainRaft, "plain-raft", c.PlainRaft, "let members talk beyond loopback without TLS")
	f.Func("plain-ports", "`port,...` at which members have no TLS despite --tls, while a running group turns TLS on", c.plainPorts.set)
	f.BoolVar(&c.PlainHTTP, "plain-http", c.PlainHTTP,
		"serve HTTP instead of HTTPS, also beyond loopback")
	f.BoolVar(&c.CompressRaft, "compress-raft", c.CompressRaft,
		"compress entries and snapshots between the members that have this flag")
	f.Func("typed-state", "`place` of this member's state, memory or disk (default: disk if the program supports that)",
		c.stateLocation.set)
	f.Func("typed-archive-age", "`time` for which deleted data may stay in this member's files, such as 30d; off deletes the archive "+
		"of the log (default: 35 days in the archive, and no limit elsewhere)", c.setArchiveAge)
	f.BoolVar(&n.RememberCommit, "remember-commit", n.RememberCommit,
		"save the commit index, so that stale reads see the state after a restart without a quorum")
	f.Func("label", "`key=value` about this member, such as zone=a; may be repeated", c.setLabel)
	f.Var(duration.Flag(&c.RequestTimeout, cmp.Or(c.RequestTimeout, 10*time.Second)), "request-timeout",
		"`time` after which a client's request fails; 0 disables the timeout")
	f.Func("request-body-limit", "`size` of the longest body of a client's request; 0 means no limit (default 32MiB)", c.setBodyLimit)
	f.Var(duration.Flag(&c.Drain, c.Drain), "drain",
		"`time` for which the readiness probe fails before a graceful shutdown")
}

func (c *Config) defineGroup(f *flag.FlagSet) {
	n, a := &c.Node, &c.Autopilot
	f.Func("seeds", "`host:port,...` at which to look for the group: --addr of the first machines",
		c.setSeeds)
	f.StringVar(&a.SeedName, "seed-name", a.SeedName,
		"instead of --seeds: a `name:port` that resolves to all machines")
	f.IntVar(&a.Voters, "voters", cmp.Or(a.Voters, 3), "`number` of voters; the others are learners")
	f.BoolVar(&n.Witness, "witness", n.Witness,
		"vote and keep the log, but hold no state and serve no clients")
	f.Func("witness-limit", "`size` of the log that a witness keeps for a voter that is down, before "+
		"writes stop; 0 means no limit (default 4GiB)", c.setWitnessLimit)
	f.Var(duration.Flag(&a.DeadAfter, cmp.Or(a.DeadAfter, 10*time.Minute)), "dead-after",
		"`time` after which a silent member is replaced; 0 disables replacement")
	f.Var(duration.Flag(&n.ElectionTimeout, cmp.Or(n.ElectionTimeout, time.Second)), "election-timeout",
		"`time` after which a leader that hears no majority steps down; "+
			"followers replace a silent leader after three tenths of that time, or after 300ms if that is longer")
	f.BoolVar(&n.FollowerCommit, "follower-commit", n.FollowerCommit,
		"among three voters, a write on a follower takes one round trip, but reads may wait for a disk")
	f.BoolVar(&n.KeepSlowLeader, "keep-slow-leader", n.KeepSlowLeader,
		"keep the leadership even if this machine is much slower than another voter's")
	f.BoolVar(&n.AllowOverload, "allow-overload", n.AllowOverload,
		"turn off the throttle that holds back slow commands; an overload may then outlast its callers")
	f.Var(duration.Flag(&n.HangTimeout, n.HangTimeout), "typed-hang-timeout",
		"`time` after which an atomic command that has not returned from its trial fails the liveness probe "+
			"(default 1m; for an alarm, in a cluster, and while the caller waits, the probe fails only if this is set)")
	f.Var(duration.Flag(&n.VerifyInterval, n.VerifyInterval), "verify",
		"`time` between comparisons of the members' states; 0 disables them (default: about an hour after a "+
			"change, if that holds up nothing; never for a plain state machine)")
	verify := f.Lookup("verify")
	verify.Value = verifyFlag{verify.Value.(flag.Getter), &c.neverVerify}
	f.Func("hold-version", "keep the group at this older `version` of the commands, so that the "+
		"program can still be rolled back", c.setHoldVersion)
}

var (
	labelSeparator = regexp.MustCompile(`[\s,;]+`)
	labelEquals    = regexp.MustCompile(`\s*=\s*`)
	labelInList    = regexp.MustCompile(`^[\w./-]+=[^=]*$`)
)

// setLabel parses --label. It splits the text into several labels at commas, semicolons and spaces, but only if every
// part has the form key=value. Otherwise the whole text is one label.
func (c *Config) setLabel(text string) error {
	list := labelSeparator.Split(labelEquals.ReplaceAllString(strings.TrimRight(text, ",;"), "="), -1)
	if slices.ContainsFunc(list, func(item string) bool { return !labelInList.MatchString(item) }) {
		list = []string{text}
	}
	for _, label := range list {
		key, value, ok := strings.Cut(label, "=")
		if !ok {
			return errors.New("need key=value")
		}
		if c.Node.Labels == nil {
			c.Node.Labels = map[string]string{}
		}
		c.Node.Labels[usertext.Trim(key)] = usertext.Clean(value)
	}
	return nil
}

var separator = regexp.MustCompile(`\s*,\s*|\s+`)

// setSeeds parses --seeds. It keeps empty items, so that the autopilot rejects them: they usually come from an unset
// shell variable.
func (c *Config) setSeeds(list string) error {
	list = strings.TrimSuffix(list, ",")
	c.Autopilot.Seeds = separator.Split(strings.TrimSpace(list), -1)
	return nil
}

func (c *Config) setBodyLimit(text string) error {
	size, err := parseSize(text)
	if err == nil {
		c.RequestBodyLimit = cmp.Or(size, -1)
	}
	return err
}

func (c *Config) setWitnessLimit(text string) error {
	size, err := parseSize(text)
	if err == nil {
		c.witnessLimit = cmp.Or(size, -1)
	}
	return err
}

func (c *Config) setHoldVersion(text string) error {
	v, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return errors.New("need a number")
	}
	c.holdVersion = new(uint32(v))
	return nil
}

var notInVariable = regexp.MustCompile(`[^A-Z0-9]`)

// variable returns the name of the environment variable for a flag.
func (c *Config) variable(flagName string) string { return variableName(c.Name + "_" + flagName) }

func variableName(words string) string {
	return notInVariable.ReplaceAllString(strings.ToUpper(words), "_")
}
