package desk

import "log/slog"

// Members warn of the faults that tests cause on purpose. Those warnings would bury the message of a failed test.
func init() { slog.SetLogLoggerLevel(slog.LevelError) }
