// Package duration parses the durations that operators type, in flags, environment variables and URLs.
package duration

import (
	"errors"
	"regexp"
	"strconv"
	"time"
)

var errSyntax = errors.New("need a number with the unit ms, s, m, h or d, such as 10s or 7d")

var days = regexp.MustCompile(`[\d.]+d`)

// Parse is like [time.ParseDuration], but also accepts the unit d for 24 hours, as in 7d or 1d12h.
func Parse(text string) (time.Duration, error) {
	d, err := time.ParseDuration(days.ReplaceAllStringFunc(text, inHours))
	if err != nil {
		return 0, errSyntax
	}
	return d, nil
}

// inHours converts a text such as 2d to 48h. It returns a malformed text unchanged.
func inHours(text string) string {
	n, err := strconv.ParseFloat(text[:len(text)-1], 64)
	if err != nil {
		return text
	}
	return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
}

// Value is a duration as the value of a flag, in package flag or pflag.
type Value time.Duration

// Flag sets d to its default, and returns a Value that parses into d.
func Flag(d *time.Duration, byDefault time.Duration) *Value {
	*d = byDefault
	return (*Value)(d)
}

// Set implements flag.Value.
func (v *Value) Set(text string) error {
	d, err := Parse(text)
	if err == nil {
		*v = Value(d)
	}
	return err
}

// String implements flag.Value. It returns "0" for zero, which pflag omits from its help as a default.
func (v *Value) String() string {
	if *v == 0 {
		return "0"
	}
	return time.Duration(*v).String()
}

// Get implements flag.Getter.
func (v *Value) Get() any { return time.Duration(*v) }

// Type implements pflag.Value.
func (*Value) Type() string { return "duration" }
