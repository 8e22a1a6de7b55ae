package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// VolumeLimits describe the speed of a volume that the command volumes models. They are stored in a file beside the
// volume's mount point, and that command follows changes of the file.
type VolumeLimits struct {
	// IOPS and MiB limit the operations and the MiB of each second, for reads and writes together.
	IOPS, MiB int
	// Latency is added to each operation.
	Latency time.Duration
}

// String describes the limits for a report.
func (l VolumeLimits) String() string {
	return fmt.Sprintf("%s operations and %d MiB a second, %v added to each", Thousands(int64(l.IOPS)), l.MiB, l.Latency)
}

// Check returns an error unless a volume can work with these limits.
func (l VolumeLimits) Check() error {
	if l.IOPS < 1 || l.MiB < 1 || l.Latency < 0 {
		return fmt.Errorf("a volume can't have %v: its rates must be positive, and its latency not negative", l)
	}
	return nil
}

// LimitsFile returns the path of the file that has the limits of the volume at a mount point.
func LimitsFile(mount string) string { return filepath.Clean(mount) + ".limits" }

// Write sets the limits of the volume at a mount point.
func (l VolumeLimits) Write(mount string) error {
	return os.WriteFile(LimitsFile(mount), []byte(l.encode()), 0o644)
}

func (l VolumeLimits) encode() string { return fmt.Sprintln(l.IOPS, l.MiB, l.Latency) }

// ReadLimits returns the limits of the volume at a mount point. It fails if that is no modelled volume.
func ReadLimits(mount string) (VolumeLimits, error) {
	text, err := os.ReadFile(LimitsFile(mount))
	if err != nil {
		return VolumeLimits{}, err
	}
	return parseLimits(string(text))
}

func parseLimits(text string) (l VolumeLimits, err error) {
	var latency string
	if _, err = fmt.Sscanln(strings.TrimSpace(text), &l.IOPS, &l.MiB, &latency); err == nil {
		l.Latency, err = time.ParseDuration(latency)
	}
	if err != nil {
		return l, fmt.Errorf("%q is not IOPS MIB LATENCY, such as \"100 10 50ms\": %w", text, err)
	}
	return l, l.Check()
}

// VolumeFlagsEnv is the environment variable in which the program volumes passes its own flags to its command, so that a report
// can print them. Each flag begins with a space.
const VolumeFlagsEnv = "JRAFT_VOLUME_FLAGS"
