package cli

import (
	"os"

	"github.com/jraft-go/jraft/internal/usertext"
)

// Getenv returns an environment variable, without the quotes and the carriage return that an environment file may leave in it.
func Getenv(name string) string { return usertext.Clean(os.Getenv(name)) }
