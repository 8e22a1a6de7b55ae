package service_test

import (
	"io/fs"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

func TestAnswerToACommandWithAnErrorOfTheMachine(t *testing.T) {
	causes := map[int]error{http.StatusServiceUnavailable: syscall.EMFILE, http.StatusInsufficientStorage: syscall.ENOSPC}
	app := typed.New[int]()
	upload := typed.Command(app, "upload", func(_ *int, _ raft.Entry, status int) (int, error) {
		return 0, &fs.PathError{Op: "open", Path: "a.txt", Err: causes[status]}
	})
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		g.Leader()
		for _, via := range []raft.PeerID{"n1", "n2", "n3"} {
			for want := range causes {
				for changed, key := range map[string]typed.DoOption{"no": {}, "maybe": typed.Key("upload")} {
					_, err := upload.Do(t.Context(), g.Node(via), want, key)

					status, _, body := service.Status(err)
					require.Equal(t, want, status, err)
					require.Equal(t, changed, body.Changed, err)
					require.Contains(t, body.Error, "on member "+string(via)+": open a.txt")
				}
			}
		}
	})
}
