package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// lastRewriteFile is not synced, because its loss costs only another rewrite.
const lastRewriteFile = "last-rewrite"

// LastRewrite returns the arguments of the last [Dir.RecordRewrite], or zeros.
func (d Dir) LastRewrite() (applied raft.Index, at time.Time) {
	text, _ := os.ReadFile(filepath.Join(d.Path, lastRewriteFile))
	var seconds int64
	if _, err := fmt.Sscan(string(text), &applied, &seconds); err != nil {
		return 0, time.Time{}
	}
	return applied, time.Unix(seconds, 0)
}

// RecordRewrite stores that the state on disk no longer has the values that were deleted up to the given entry and time.
func (d Dir) RecordRewrite(applied raft.Index, at time.Time) error {
	return os.WriteFile(filepath.Join(d.Path, lastRewriteFile), fmt.Appendln(nil, uint64(applied), at.Unix()), 0o600)
}
