package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

// A member can't know whether a backup that it has sent was stored and verified, so the client reports that.

func (h *handler) backupDone(context.Context, http.ResponseWriter, *http.Request) (any, error) {
	last := bridge.LastBackupOf(h.node)
	if last == nil {
		// The backup of one group must not hide that a Host's other groups have none.
		return adminjson.Done{}, nil
	}
	return adminjson.Done{Done: true}, last.Record(time.Now())
}

func (h *hostHandler) backupAllDone(context.Context, http.ResponseWriter, *http.Request) (any, error) {
	return adminjson.Done{Done: true}, bridge.LastBackupOf(h.host).Record(time.Now())
}
