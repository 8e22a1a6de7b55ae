package service

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/usertext"
)

// This file parses the values of flags and environment variables. It tolerates or reports common mistakes, such as
// stray quotes, Windows line endings and trailing comments.

// comment matches a trailing comment from an environment file. Most programs that read such files leave it in the
// value.
var comment = regexp.MustCompile(`\s#(\s|$)`)

// setting wraps a flag.Value. It cleans the text before parsing, and its errors name the expected format.
type setting struct {
	flag.Value
	line *commandLine // nil if the value comes from an environment variable
	path bool
}

// Set implements flag.Value.
func (s setting) Set(text string) (err error) {
	if s.line != nil {
		s.line.last, s.line.lastText = s, text
	}
	if s.path {
		if text, err = readPath(text); err != nil {
			return err
		}
		return s.Value.Set(text)
	}
	text = usertext.Clean(text)
	if comment.MatchString(text) {
		return errors.New("a comment has become a part of the value: put it on a line of its own")
	}
	if truth, ok := truthOf(text); ok && s.IsBoolFlag() {
		text = strconv.FormatBool(truth)
	}
	if err = s.Value.Set(text); err == nil {
		return nil
	}
	switch s.Get().(type) {
	case bool:
		return errors.New("need true or false")
	case int:
		return errors.New("need a whole number")
	}
	return err
}

// String implements flag.Value. Package flag also calls it on the zero setting.
func (s setting) String() string {
	if s.Value == nil {
		return ""
	}
	return s.Value.String()
}

// Get implements flag.Getter.
func (s setting) Get() any {
	if g, ok := s.Value.(flag.Getter); ok {
		return g.Get()
	}
	return nil
}

// IsBoolFlag tells package flag that the flag needs no value.
func (s setting) IsBoolFlag() bool {
	_, is := s.Get().(bool)
	return is
}

func truthOf(word string) (truth, ok bool) {
	word = strings.ToLower(word)
	switch word {
	case "yes", "on":
		return true, true
	case "no", "off":
		return false, true
	}
	truth, err := strconv.ParseBool(word)
	return truth, err == nil
}

var (
	forShell    = regexp.MustCompile(`^~|\$[{(A-Z]|%[A-Za-z_]{3,}%`)
	strayInPath = regexp.MustCompile(`^["'“‘=]|^--|["'”’]$|\s#|\pC`)
)

// readPath cleans a directory's path, and rejects likely typos, which would silently create a new directory. An
// existing path is accepted as written, because it may already hold data.
func readPath(text string) (string, error) {
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	if exists(text) {
		return text, nil
	}
	text = usertext.Clean(text)
	switch {
	case exists(text):
	case forShell.MatchString(text):
		return "", fmt.Errorf("no shell has expanded %q: write the full path", forShell.FindString(text))
	case strayInPath.MatchString(text):
		return "", fmt.Errorf("the path has a stray %q: if that is meant, create the directory first",
			strayInPath.FindString(text))
	}
	return text, nil
}

var sizeText = regexp.MustCompile(`(?i)^(\d{1,12}(?:\.\d+)?) *(?:([KMGT])(i?)B?|B)?$`)

// parseSize reads a number of bytes, such as 1000, 64MiB or 1.5GB.
func parseSize(text string) (int64, error) {
	m := sizeText.FindStringSubmatch(text)
	// A fraction of a byte is a mistake, such as 1.000 for a thousand.
	if m == nil || (m[2] == "" && strings.Contains(m[1], ".")) {
		return 0, errors.New("need a whole number of bytes, or a size such as 100MiB or 1.5GB")
	}
	size, _ := strconv.ParseFloat(m[1], 64)
	step := 1000.0
	if m[3] != "" {
		step = 1024
	}
	for range map[string]int{"K": 1, "M": 2, "G": 3, "T": 4}[strings.ToUpper(m[2])] {
		size *= step
	}
	if size > 0 {
		size = min(max(size, 1), 1<<60) // 0 would mean no limit
	}
	return int64(math.Round(size)), nil
}

// commandLine detects flags that would be silently ignored, because package flag stops parsing at the first non-flag
// argument. Leftover arguments are not always a mistake, since the program may take arguments of its own.
type commandLine struct {
	set *flag.FlagSet
	// last is the most recently parsed of the flags that this package defines.
	last     setting
	lastText string
}

// rest returns the command-line arguments that remain after the flags.
func (l *commandLine) rest() []string {
	if l == nil {
		return nil
	}
	return l.set.Args()
}

// check returns an error if the arguments left over after parsing look like mistyped flags or flag values.
func (l *commandLine) check() error {
	rest := l.rest()
	if len(rest) == 0 {
		return nil
	}
	stray := func(advice string) error {
		return fmt.Errorf("service: %q on the command line is not a flag, so it and all later arguments would be ignored: %s", rest[0], advice)
	}
	const quote = "write a list without spaces, or put the value in quotes"
	if _, isTruth := truthOf(usertext.Clean(rest[0])); isTruth && l.last.IsBoolFlag() {
		return stray("write --FLAG=" + rest[0])
	}
	if strings.HasSuffix(l.lastText, ",") || strings.HasPrefix(rest[0], ",") || l.lastText == "=" {
		return stray(quote)
	}
	for _, word := range rest {
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-–—"), "=")
		if f := l.set.Lookup(name); f != nil && !strings.HasPrefix(word, name) {
			if _, ours := f.Value.(setting); ours {
				return stray("begin a flag with two hyphens, " + quote)
			}
		}
	}
	return nil
}
