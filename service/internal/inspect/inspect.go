// Package inspect implements the "inspect" subcommand of every program that is built on package service. It prints the
// state of a backup or of a stopped member, prints a member's log, and verifies backups. It also writes an earlier
// state of a member as a backup. For a cluster, it works on all groups in turn (all_groups.go, all_backups.go), and on the
// directories of several processes together (processes.go).
//
// It applies entries with the same code as a running member, so client sessions and restores have the same effect as in
// the group. But it starts no member, so the application's timers, event delivery and background work don't run.
package inspect

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
)

const usage = `Usage:
  PROGRAM inspect state FILE|DIR... [--group NAME] [--before ENTRY] [--base FILE|DIR]
                        [--backup NEW-FILE | --minus ENTRY|FILE [--key FIELD] | --duplicates INDEX]
      Print the state of a backup, or of a stopped member, as JSON.
  PROGRAM inspect log DIR... [--group NAME] [--from ENTRY] [--before ENTRY] [--no-replay]
      Print the log of a stopped member, one JSON object for each entry.
  PROGRAM inspect verify FILE [--group NAME]
      Check that a backup is complete, and that this program can restore it.

  --group      one group of a cluster
  --from       begin with this entry
  --before     stop before this entry
  --base       apply the member's log to this older backup, instead of to the member's own snapshot; of a directory
               of backups, the newest one that serves is used
  --backup     write the member's state to a backup for "raftctl restore", instead of printing it; - is the
               standard output
  --minus      print only the records that are absent or different in another state, one on each line: in the state
               before this entry, or in this backup
  --key        with --minus, the field that identifies an element of a slice
  --duplicates print only the records that share a key of this index, which need not be unique
  --no-replay  run no command, and so print no outcomes

ENTRY is an index, or a time such as 2027-01-04T15:30:00+01:00, which stands for the first entry from then on.
FILE may be compressed with gzip or bzip2, and - is the standard input. Nothing is changed, no port is opened, and no
alarm, delivery or background work starts.

For a cluster, name the directories of several stopped processes, or copies of them: the logs of each group are joined.
Without --group, "log", --backup and --minus take all groups, and ENTRY must be a time. If a group fails, the others
are handled all the same, the exit code is 1, and a backup is called NEW-FILE.incomplete.

A program that keeps its state on disk does so here too, in a temporary directory below $TMPDIR. That needs room for the
state, unless it is the member's own state on disk, and for FILE if that is compressed or piped.
`

// Program provides the "inspect" subcommand with the application's state machine and standard streams.
type Program struct {
	// Machine is the application's state machine, which decodes and prints the inspected data. It is nil if the program
	// does not use package typed.
	Machine bridge.Machine
	// Version is the highest state machine version that the program supports.
	Version uint32
	// State opens the stores for a program that keeps its state on disk. It is nil if the state is in memory.
	State kv.Engine
	// ReadGroupList is [ReadGroupList] in a cluster's program. Other programs leave it nil, so that they don't link that code.
	ReadGroupList func(path string) *GroupList

	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

var helpWords = []string{"help", "-h", "-help", "--help"}

// IsCommand reports whether a program's non-flag arguments are an "inspect" command for [Program.Run].
//
// Arguments such as "inspect orders" are left to the application. But a bare "inspect" counts, as does one with "-" or
// an existing path among its arguments. Otherwise a typo would start the member, which would change its data and fire
// the application's timers.
func IsCommand(args []string) bool {
	if len(args) == 0 || args[0] != "inspect" {
		return false
	}
	isInput := func(word string) bool {
		_, err := os.Stat(word)
		return word == "-" || !errors.Is(err, os.ErrNotExist)
	}
	return len(args) == 1 || slices.Contains([]string{"state", "log", "verify"}, args[1]) ||
		slices.Contains(helpWords, args[1]) || slices.ContainsFunc(args[1:], isInput)
}

var errNoVerb = errors.New(`need "state", "log" or "verify", and then a path`)

// request holds the parsed arguments and the output of one invocation of "inspect".
type request struct {
	Program
	ctx context.Context
	// cancel ends the request with an error.
	cancel context.CancelCauseFunc
	out    *bufio.Writer

	cleanups cleanups
	// step is the work that is under way, or nil.
	step   atomic.Pointer[step]
	stored storedState

	arguments
	// useState, if set, gets the state instead of its being printed.
	useState func(*replay) error
	// hasOutput is set once the state is being printed or used, so that no other replica may be tried.
	hasOutput bool

	// replicas, if set, has the open group, which replaces path.
	replicas *replicas
	// all is nil unless the request is one group's part of a request for all groups.
	all *allGroups
}

// arguments is a parsed command line.
type arguments struct {
	verb, path, group string
	// morePaths has the directories after the first one.
	morePaths    []string
	from, before point
	// base and backup are the files that the flags of those names give.
	base, backup string
	noReplay     bool
	// duplicates is the name of the index whose duplicates are printed in place of the state, or nil.
	duplicates *string
	// minus and key are the values of the flags of those names.
	minus, key string
}

// fork returns a request with the same arguments and output, but with temporary files of its own. end removes those files.
func (r *request) fork() (part *request, end func()) {
	part = &request{
		Program: r.Program, ctx: r.ctx, cancel: r.cancel, out: r.out, arguments: r.arguments,
		useState: r.useState, replicas: r.replicas, all: r.all,
	}
	if r.State != nil {
		part.cleanups.add(part.showProgress())
	}
	return part, part.cleanups.run
}

func (a *arguments) paths() []string { return append([]string{a.path}, a.morePaths...) }

// Run executes a command line that [IsCommand] accepts. It returns usage errors as a [badsetting.Error].
func (p Program) Run(ctx context.Context, args []string) error {
	if len(args) == 1 {
		return badsetting.Mark(fmt.Errorf(`inspect: %w; see "inspect help"`, errNoVerb))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.Stderr = &lockedWriter{w: p.Stderr}
	r := &request{Program: p, ctx: ctx, cancel: cancel, arguments: arguments{verb: args[1]}}
	defer r.cleanups.run()
	r.out = bufio.NewWriterSize(contextWriter{ctx, p.Stdout}, 64<<10)
	err := r.parse(args[2:])
	if errors.Is(err, flag.ErrHelp) {
		_, err = io.WriteString(p.Stdout, usage)
		return err
	}
	if err != nil {
		return badsetting.Mark(fmt.Errorf(`inspect %s: %w; see "inspect help"`, r.verb, err))
	}
	if r.State != nil {
		defer r.showProgress()()
	}
	err = r.runAny()
	if flushed := r.out.Flush(); err == nil {
		err = flushed
	}
	if err != nil && ctx.Err() != nil {
		// The error is only a consequence, such as a missing temporary file.
		err = interruption{context.Cause(ctx), ctx.Err()}
	}
	if err != nil {
		return printableError{fmt.Errorf("inspect %s: %s: %w%s", r.verb, strings.Join(r.paths(), " "), err, pathHint(r.path))}
	}
	return nil
}

// pathHint returns advice to pass the whole data directory if path is inside one, and otherwise "". Without the advice,
// an intact snapshot file or log segment would just be reported as a corrupt backup.
func pathHint(path string) string {
	dir, err := filepath.Abs(path)
	for err == nil && path != "-" && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if segments, _ := fs.Glob(os.DirFS(dir), "log/log-*.seg"); len(segments) > 0 {
			return "; a member's own files can't be read one by one, so name its whole data directory, " + dir
		}
	}
	return ""
}

// parse accepts flags before and after the path.
func (r *request) parse(args []string) error {
	set := flag.NewFlagSet(r.verb, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.StringVar(&r.group, "group", "", "")
	switch r.verb {
	case "log":
		set.Func("from", "", r.from.set)
		set.Func("before", "", r.before.set)
		set.BoolVar(&r.noReplay, "no-replay", false, "")
	case "state":
		set.Func("before", "", r.before.set)
		set.Func("base", "", setFile(&r.base))
		set.Func("backup", "", setFile(&r.backup))
		set.Func("minus", "", setFile(&r.minus))
		set.StringVar(&r.key, "key", "", "")
		set.Func("duplicates", "", func(index string) error {
			r.duplicates = &index
			return nil
		})
	case "verify":
	default:
		if slices.Contains(helpWords, r.verb) {
			return flag.ErrHelp
		}
		return errNoVerb
	}
	var paths []string
	for {
		if err := set.Parse(args); err != nil {
			return err
		}
		if set.NArg() == 0 {
			break
		}
		paths, args = append(paths, set.Arg(0)), set.Args()[1:]
	}
	switch {
	case len(paths) == 0, len(paths) > 1 && (r.verb == "verify" || slices.ContainsFunc(paths, isNoDirectory)):
		return fmt.Errorf("need one path, or several data directories, and got %q", paths)
	case r.duplicates != nil && r.backup != "":
		return errors.New("use either --backup or --duplicates")
	case r.before.index != 0 && r.from.index >= r.before.index,
		!r.before.time.IsZero() && !r.from.time.Before(r.before.time):
		return errors.New("--from must be less than --before")
	}
	r.path, r.morePaths = paths[0], paths[1:]
	return r.checkMinus()
}

// setFile rejects a name that is empty, or is the next flag. Otherwise an unset shell variable would make "--backup" print
// the whole state, or swallow "--before=ENTRY" and so save the mistake too.
func setFile(name *string) func(string) error {
	return func(text string) error {
		if text == "" || (text != "-" && strings.HasPrefix(text, "-")) {
			return errors.New("need the name of a file")
		}
		*name = text
		return nil
	}
}

// isNoDirectory reports whether path is missing, or may be a backup.
func isNoDirectory(path string) bool {
	info, err := os.Stat(path)
	return err != nil || !info.IsDir() || backupfile.IsUnpacked(path)
}

// runAny handles one group or all groups, depending on the arguments and on what the paths contain.
func (r *request) runAny() error {
	if len(r.morePaths) > 0 {
		return r.runProcesses()
	}
	switch err := r.runGroup(); {
	case !errors.Is(err, errManyGroups) || !r.mayTakeAllGroups():
		return err
	case isNoDirectory(r.path):
		return r.runArchive()
	}
	return r.runProcesses()
}

func (r *request) runGroup() error {
	if r.minus != "" {
		return r.runMinus()
	}
	return r.run()
}

func (r *request) run() error {
	isDir := false
	if r.path != "-" {
		info, err := os.Stat(r.path)
		if err != nil {
			// Strip the path from the error, because the caller adds it.
			return errors.Unwrap(err)
		}
		isDir = info.IsDir() && !backupfile.IsUnpacked(r.path)
	}
	switch {
	case r.verb == "state" && r.Machine == nil:
		return errors.New("only a program whose state machine is from package typed can print its state")
	case r.verb == "verify" && isDir:
		return errors.New(`it is a directory: name the file of a backup, or use "raftctl dir verify"`)
	case r.verb == "verify":
		return r.verifyBackup()
	case r.replicas != nil:
		return r.inspectReplicas()
	case isDir:
		return r.inspectDirectory()
	case r.verb == "log" || r.before != (point{}) || r.base != "" || r.backup != "":
		return errors.New("a backup has one state and no log: name the directory of a stopped member. To apply " +
			"its log to a backup, add --base FILE")
	}
	return r.printBackup()
}

// note prints a message for the operator. It uses Stderr, so that the message does not mix with the JSON output.
func (r *request) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if r.all != nil {
		text = r.group + ": " + text
	}
	fmt.Fprintln(r.Stderr, escapeText(text))
}

// detail is like note, for a message that would bury the warnings if it were repeated for all groups.
func (r *request) detail(format string, args ...any) {
	if r.all == nil {
		r.note(format, args...)
	}
}

var errManyGroups = errors.New("choose one group with --group")

// chooseGroup returns the group that --group names. In a cluster, a group's ID is its name with a suffix.
func (r *request) chooseGroup(groups []raft.GroupID) (raft.GroupID, error) {
	if slices.Contains(groups, raft.GroupID(r.group)) {
		return raft.GroupID(r.group), nil
	}
	matches := slices.DeleteFunc(slices.Clone(groups), func(id raft.GroupID) bool {
		return r.group != "" && !hasName(id, r.group)
	})
	switch {
	case len(matches) == 1:
		return matches[0], nil
	case len(groups) == 0:
		return "", errors.New("it has no groups")
	case len(matches) == 0:
		return "", fmt.Errorf("it has no group %q, only %s", r.group, some(groups))
	}
	return "", fmt.Errorf("%w: it has %s", errManyGroups, some(matches))
}

// hasName reports whether id belongs to a cluster's group with the given name.
func hasName(id raft.GroupID, name string) bool { return name != "" && nameOf(id) == name }

// nameOf returns the name in the ID of a cluster's group, which has the form NAME.TAG-NUMBER. It returns "" for other IDs.
func nameOf(id raft.GroupID) string {
	const tagBytes = 6
	dot := strings.LastIndexByte(string(id), '.')
	tag, number, _ := strings.Cut(string(id[dot+1:]), "-")
	if _, err := strconv.ParseUint(number, 10, 64); dot < 0 || len(tag) != tagBytes || err != nil {
		return ""
	}
	return string(id[:dot])
}

func some(groups []raft.GroupID) string {
	const shown = 10
	if len(groups) > shown {
		return fmt.Sprintf("%v and %d more", groups[:shown], len(groups)-shown)
	}
	return fmt.Sprint(groups)
}

// escapeText escapes control characters, so that user data or a damaged file can't control the terminal.
func escapeText(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) || r == '\n' || r == '\t' {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// interruption has the text of a context's cause, and also matches the context's error.
type interruption struct{ cause, err error }

// Error implements error.
func (i interruption) Error() string { return i.cause.Error() }

// Unwrap returns the cause and the context's error.
func (i interruption) Unwrap() []error { return []error{i.cause, i.err} }

type printableError struct{ error }

// Error implements error.
func (e printableError) Error() string { return escapeText(e.error.Error()) }

// Unwrap returns the original, unescaped error.
func (e printableError) Unwrap() error { return e.error }

// contextWriter is a writer that fails once its context is canceled. It lets Ctrl-C stop the output in a program that
// handles the signal by canceling the context.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

// Write implements io.Writer.
func (c contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}
