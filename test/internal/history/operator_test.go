package history_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/typed"
)

// The operator of a cluster uses the routes of package admin as raftctl does, which can't run in
// virtual time. For the directories of stopped processes it runs raftctl itself.

var errNotFound = errors.New("not found")

// request returns the body of the answer, if that has the status 200.
func (p *process) request(
	ctx context.Context, method, url string, body io.Reader,
) (answer []byte, err error) {
	defer func() {
		if broken := recover(); broken == http.ErrAbortHandler {
			err = fmt.Errorf("%s %s: the connection to %s broke", method, url, p.Host().ID())
		} else if broken != nil {
			panic(broken)
		}
	}()
	w := httptest.NewRecorder()
	p.admin.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, url, body))
	if w.Code == http.StatusOK {
		return w.Body.Bytes(), nil
	}
	err = fmt.Errorf("%s %s on %s: %d %s", method, url, p.Host().ID(), w.Code,
		strings.Join(strings.Fields(w.Body.String()), " "))
	if w.Code == http.StatusNotFound {
		err = fmt.Errorf("%w: %w", errNotFound, err)
	}
	return nil, err
}

func (p *process) post(ctx context.Context, url string) error {
	_, err := p.request(ctx, http.MethodPost, url, nil)
	return err
}

// ask decodes the answer to a request.
func ask[T any](ctx context.Context, p *process, method, url string) (v T, _ error) {
	answer, err := p.request(ctx, method, url, nil)
	if err == nil {
		err = json.Unmarshal(answer, &v)
	}
	return v, err
}

func (s *processes) Found(_ raft.GroupID, machines []raft.PeerID) error {
	return s.call(context.Background(), machines[0], func(ctx context.Context, p *process) error {
		return p.post(ctx, "/directory/bootstrap")
	})
}

func (s *processes) Ready(id raft.PeerID) bool {
	return s.call(context.Background(), id, func(ctx context.Context, p *process) error {
		_, err := p.request(ctx, http.MethodGet, "/readyz", nil)
		return err
	}) == nil
}

func (s *processes) Crashing(via raft.PeerID) (ids []raft.PeerID) {
	_ = s.call(context.Background(), via, func(ctx context.Context, p *process) error {
		h, err := p.Health(ctx)
		for _, f := range slices.Concat(h.Problems, h.Warnings) {
			if f.Kind == "crashing" {
				ids = append(ids, f.Member)
			}
		}
		return err
	})
	return ids
}

// Obstacle is only for the report of a failure.
func (s *processes) Obstacle(id raft.PeerID) (text string) {
	_ = s.call(context.Background(), id, func(ctx context.Context, p *process) error {
		_, unready := p.request(ctx, http.MethodGet, "/readyz", nil)
		v, err := ask[adminjson.Cluster](ctx, p, http.MethodGet, "/cluster")
		text = fmt.Sprintf("%+v; %+v; %+v; %v", v.Health, v.Processes, v.Repair,
			errors.Join(err, unready))
		return nil
	})
	return text
}

func (s *processes) Do(ctx context.Context, c history.Command) error {
	if c.Verb == history.Drain || c.Verb == history.Retire {
		return s.drain(ctx, c)
	}
	return s.call(ctx, c.From, func(ctx context.Context, p *process) error {
		switch c.Verb {
		case history.Create:
			return p.Create(ctx, string(c.Group))
		case history.Delete:
			if c.DiscardEvents {
				return p.Discard(ctx, string(c.Group))
			}
			return p.Delete(ctx, string(c.Group))
		case history.Restore:
			return p.restore(ctx, string(c.Group), c.Backup, c.Seed%2 == 1, c.Hold)
		case history.Discard:
			return p.Host().Remove(ctx, c.Replica)
		case history.Adopt:
			return p.adopt(ctx)
		}
		return p.post(ctx, "/cluster/"+string(c.Verb))
	})
}

// drain stores the drain, and watches the verdict for a while.
func (s *processes) drain(ctx context.Context, c history.Command) error {
	url := fmt.Sprintf("/cluster/drain?id=%s&retire=%t", c.From, c.Verb == history.Retire)
	stored, err := false, errors.New("no machine runs")
	for try, end := 0, time.Now().Add(2*callTime); ctx.Err() == nil && time.Now().Before(end); try++ {
		if err = s.call(ctx, c.Named[try%len(c.Named)], func(ctx context.Context, p *process) error {
			if !stored { // the directory may have forgotten the process, unless that has yet to join
				err := p.post(ctx, url)
				if err != nil && (!errors.Is(err, errNotFound) || s.process(c.From) != nil) {
					return err
				}
				stored = true
			}
			v, err := ask[adminjson.Cluster](ctx, p, http.MethodGet, "/cluster")
			if err != nil {
				return err
			}
			return checkEmpty(&v, c.From)
		}); err == nil {
			return nil
		}
		time.Sleep(time.Second)
	}
	return fmt.Errorf("%s is not drained: %w", c.From, err)
}

func checkEmpty(v *adminjson.Cluster, id raft.PeerID) error {
	holds := func(p adminjson.ClusterProcess) bool {
		return p.ID == id && (p.Replicas > 0 || !p.Drained)
	}
	arrives := func(m adminjson.Move) bool { return m.To == id }
	if d := &v.Directory; !d.Quorum || d.Leader == "" || slices.Contains(d.Voters, id) ||
		slices.ContainsFunc(v.Processes, holds) || slices.ContainsFunc(v.Repair.Moves, arrives) {
		return fmt.Errorf("the directory is %+v, and the repair %+v", v.Directory, v.Repair)
	}
	return nil
}

func (p *process) adopt(ctx context.Context) error {
	list, err := ask[adminjson.ClusterGroups](ctx, p, http.MethodGet, "/cluster/groups?state=unlisted")
	for _, g := range list.Groups {
		err = errors.Join(err, p.post(ctx, "/cluster/adopt?group="+string(g.Group)))
	}
	return err
}

func (s *processes) Backup(
	ctx context.Context, via raft.PeerID, name raft.GroupID,
) (archive []byte, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) error {
		g, err := ask[adminjson.ClusterGroup](ctx, p, http.MethodGet, "/cluster/group?name="+string(name))
		for _, at := range g.Replicas {
			url := fmt.Sprintf("/~%s/backup?group=%s", at, g.Group)
			if archive, err = p.request(ctx, http.MethodPost, url, nil); err == nil {
				break
			}
		}
		return err
	})
	return archive, err
}

// restore gives a group that works its backup in place. Any other is replaced by a staged one, and
// so is one that is far behind its backup.
func (p *process) restore(ctx context.Context, name string, archive []byte, farBehind, hold bool) error {
	b, err := backupfile.Open(bytes.NewReader(archive))
	if err != nil {
		return err
	}
	list, err := ask[adminjson.ClusterGroups](ctx, p, http.MethodGet, "/cluster/groups?prefix="+name)
	if err != nil {
		return err
	}
	var old adminjson.ClusterGroup
	if len(list.Groups) == 1 && list.Groups[0].Name == name { // no restore is unfinished
		old = list.Groups[0]
	}
	if list.Quorum && !farBehind && (old.State == health.OK || old.State == health.Degraded) {
		return p.upload(ctx, old, archive, hold)
	}
	staged, err := ask[adminjson.ClusterGroup](ctx, p, http.MethodPost,
		fmt.Sprintf("/cluster/stage?name=%s&index=%d", name, max(b.Last, old.Applied)))
	if err == nil {
		err = p.upload(ctx, staged, archive, hold)
	}
	if err != nil {
		return err
	}
	now, err := ask[adminjson.ClusterGroup](ctx, p, http.MethodGet, "/cluster/group?name="+name)
	if err == nil && now.Group != staged.Group {
		err = fmt.Errorf("%s has the backup, but %s has the name", staged.Group, now.Group)
	}
	return err
}

// upload goes to the first replica that runs.
func (p *process) upload(ctx context.Context, g adminjson.ClusterGroup, archive []byte, hold bool) error {
	for _, at := range g.Replicas {
		if _, err := p.request(ctx, http.MethodGet, fmt.Sprintf("/~%s/status?group=%s", at, g.Group),
			nil); err != nil {
			continue
		}
		body, err := snapshot.RenameExport(bytes.NewReader(archive), "", g.Group)
		if err == nil {
			_, err = p.request(ctx, http.MethodPost, fmt.Sprintf("/~%s/restore?group=%s&hold=%t", at, g.Group, hold), body)
		}
		return err
	}
	return fmt.Errorf("no replica of %s answers", g.Group)
}

func (s *processes) Release(ctx context.Context, via raft.PeerID, name raft.GroupID) error {
	return s.call(ctx, via, func(ctx context.Context, p *process) error { return typed.Release(ctx, p.Group(string(name))) })
}

func (s *processes) Keepers(via raft.PeerID) (ids []raft.PeerID) {
	_ = s.call(context.Background(), via, func(ctx context.Context, p *process) error { // the caller asks again
		verdict, err := p.Health(ctx)
		for _, f := range verdict.Warnings {
			if f.Kind == "kept" {
				ids = append(ids, f.Member)
			}
		}
		return err
	})
	return ids
}

func (s *processes) WipeDirectory(id raft.PeerID) {
	require.NoError(s.t, os.RemoveAll(filepath.Join(s.path(id), "directory")))
}

func (s *processes) WipeLog(id raft.PeerID) {
	require.NoError(s.t, os.RemoveAll(filepath.Join(s.path(id), "log")))
}

func (s *processes) ReportBackup(id raft.PeerID) error {
	return s.call(context.Background(), id, func(ctx context.Context, p *process) error { return p.post(ctx, "/backup/done") })
}

func (s *processes) AsksForBackup(via raft.PeerID) (asks bool) {
	_ = s.call(context.Background(), via, func(ctx context.Context, p *process) error { // the caller asks again
		verdict, err := p.Health(ctx)
		for _, f := range verdict.Warnings {
			asks = asks || f.Kind == "no-way-back" || f.Kind == "archive-needed"
		}
		return err
	})
	return asks
}

func (s *processes) LoggedItems(id raft.PeerID, g raft.GroupID) (items []int, _ error) {
	isListed := false
	d, err := datadir.OpenStopped(s.path(id), func(all []raft.GroupID) (raft.GroupID, error) {
		isListed = slices.Contains(all, g)
		return g, nil
	}, nil)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if !isListed {
		return nil, nil
	}
	adds := newRelease(2, s.atomic, s.program).adds
	err = d.Entries(d.First, d.Last.Index, func(e *raft.Entry) error {
		for _, add := range adds {
			if item, ok := add.Decode(e.Data); ok {
				items = append(items, item)
			}
		}
		return nil
	})
	return items, err
}

// Recover is the runbook's "A cluster has lost a majority".
func (s *processes) Recover(survivors []raft.PeerID) ([]raft.GroupID, error) {
	var hosts, folders []string
	for _, id := range survivors {
		hosts = append(hosts, s.path(id))
		folders = append(folders, filepath.Join(s.path(id), "directory"))
	}
	recovered, err := recoverDirs(hosts)
	if err == nil {
		_, err = recoverDirs(folders)
	}
	return recovered, err
}

// recoverDirs returns the groups of Hosts that it has recovered. One that it can't recover is lost.
func recoverDirs(dirs []string) ([]raft.GroupID, error) {
	program, err := raftctl()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, append([]string{"dir", "recover", "--yes", "--json"}, dirs...)...)
	var out, messages bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "RAFTCTL_ADDR="), &out, &messages
	err = cmd.Run()
	said := out.String() + messages.String()
	switch {
	case strings.Contains(said, "there is no need to recover"):
		return nil, nil
	case err != nil && !strings.Contains(said, "can't recover"):
		return nil, fmt.Errorf("%w: %s", err, said)
	}
	var result struct{ Recovered map[raft.GroupID]struct{} }
	err = json.NewDecoder(&out).Decode(&result)
	return slices.Sorted(maps.Keys(result.Recovered)), err
}

// raftctl builds the program when the first history needs it.
var (
	raftctlDir string
	raftctl    = sync.OnceValues(func() (_ string, err error) {
		if *raftctlFlag != "" {
			return *raftctlFlag, nil
		}
		if raftctlDir, err = os.MkdirTemp(programs, "raftctl"); err != nil {
			return "", err
		}
		program := filepath.Join(raftctlDir, "raftctl.exe")
		out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", program,
			"github.com/jraft-go/jraft/cmd/raftctl").CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("build raftctl: %w: %s", err, out)
		}
		return program, nil
	})
	programs = os.TempDir() // before TestMain chooses one in memory, where programs may not run
)

func removeRaftctl() { _ = os.RemoveAll(raftctlDir) } // it is a temporary directory
