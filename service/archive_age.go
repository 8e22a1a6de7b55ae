package service

import (
	"errors"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/duration"
)

// setArchiveAge parses --typed-archive-age.
func (c *Config) setArchiveAge(text string) error {
	if text == "" {
		return nil
	}
	age, err := duration.Parse(text)
	switch {
	case strings.EqualFold(text, "off"), err == nil && age == 0:
		c.Node.ArchiveAge = -1
	case err != nil || age < 10*time.Minute:
		return errors.New("need off, or a time of at least 10m, such as 36h or 30d")
	default:
		c.Node.ArchiveAge = age
	}
	return nil
}
