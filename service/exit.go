package service

import (
	"errors"
	"log"
	"os"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// exitConfig is EX_CONFIG of sysexits.h.
const exitConfig = 78

// Fatal is [log.Fatal] for an error of [Run], with an exit code that tells a supervisor whether to
// restart the process: 78 if a setting is wrong, so that a restart would fail again, and otherwise
// 1.
func Fatal(err error) {
	log.Print(err)
	os.Exit(exitCode(err))
}

func exitCode(err error) int {
	if errors.As(err, new(bridge.WrongSetting)) || errors.Is(err, raft.ErrWrongCluster) {
		return exitConfig
	}
	return 1
}
