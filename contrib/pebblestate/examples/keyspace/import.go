package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// An import copies the records of the old groups, which the operator has restored into this cluster. It then counts the records
// on both sides, and only then deletes the old groups. They store its progress, so any process can resume it.

// singleSource names the old group if the old service had only one.
const singleSource = "import"

// progress is zero except in an old group. Restoring that group again resets it.
type progress struct {
	// Next is the key at which the copying goes on.
	Next string
	// IsCounted is set in the first old group once both sides have Total records. That group is deleted last.
	IsCounted bool
	Total     int
}

type summary struct {
	Records int
	Import  progress
}

var (
	errNoSource = service.Error(http.StatusNotFound, "there is no old group")

	// summarize is a command, so that its caller also learns a current index of the group.
	summarize = typed.Command(app, "summarize", func(s *shard, _ raft.Entry, _ struct{}) (summary, error) {
		return summary{s.Values.Len(), s.Import}, nil
	})
	setProgress = typed.Command(app, "set-progress", func(s *shard, _ raft.Entry, p progress) (struct{}, error) {
		s.Import = p
		return struct{}{}, nil
	})
	countEqual = typed.Query(app, "count-equal", func(s *shard, records []record) (n int, _ error) {
		for _, r := range records {
			if value, ok := s.Values.Get(r.Key); ok && value == r.Value {
				n++
			}
		}
		return n, nil
	})
)

func importRoute(c *cluster.Cluster, mux *http.ServeMux) {
	mux.HandleFunc("POST /import", func(w http.ResponseWriter, r *http.Request) {
		count, err := importJob{c, slog.Default()}.run(service.StreamContext(r))
		service.Reply(w, count, err)
	})
}

type importJob struct {
	*cluster.Cluster
	log *slog.Logger
}

// run begins or resumes the import, and returns the number of its records. Each command has a key, so that Do retries when a
// leader changes.
func (j importJob) run(ctx context.Context) (int, error) {
	sources, err := j.findSources(ctx)
	if err != nil {
		return 0, err
	}
	first, _, err := j.summarize(ctx, sources[0])
	if err != nil {
		return 0, err
	}
	total := first.Import.Total
	if !first.Import.IsCounted {
		if err := j.copyAll(ctx, sources); err != nil {
			return 0, err
		}
		if total, err = j.countBothSides(ctx, sources); err != nil {
			return 0, err
		}
		if err := j.save(ctx, sources[0], progress{IsCounted: true, Total: total}); err != nil {
			return 0, err
		}
	}
	// Without the old groups, no later import can overwrite newer values.
	for _, name := range slices.Backward(sources) {
		if err := j.Discard(ctx, name); err != nil {
			return 0, err
		}
		j.log.Info("import: deleted an old group", "group", name, "records_of_all_groups", total)
	}
	return total, nil
}

// findSources returns the names of all old groups. Their number is a part of each name, so a group whose restore has failed
// is listed too, and fails the import.
func (j importJob) findSources(ctx context.Context) (sources []string, _ error) {
	names, err := j.Groups(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		var i, n uint
		_, err := fmt.Sscanf(name, "%d-of-%d", &i, &n)
		isOld := name == singleSource || (err == nil && i < n && n != *groups)
		switch {
		case !isOld || slices.Contains(sources, name):
		case sources != nil:
			return nil, conflict("the groups %s and %s are of different services; import one service at a time", sources[0], name)
		case name == singleSource:
			sources = []string{name}
		default:
			for i := range n {
				sources = append(sources, fmt.Sprintf("%d-of-%d", i, n))
			}
		}
	}
	if sources == nil {
		return nil, j.explainNoSource(ctx)
	}
	return sources, nil
}

// explainNoSource lets the operator tell a complete import from a restore or a request that has gone to the wrong cluster.
func (j importJob) explainNoSource(ctx context.Context) error {
	stored, err := j.countNew(ctx)
	if err != nil {
		return err
	}
	if stored == 0 {
		return fmt.Errorf("%w, and nothing was imported: the %d groups here are empty; restore the backup into this cluster", errNoSource, *groups)
	}
	return fmt.Errorf("%w, and the %d groups here have %d records; the import is complete only if you expect both numbers", errNoSource, *groups, stored)
}

func (j importJob) copyAll(ctx context.Context, sources []string) error {
	next := map[string]string{}
	var highest raft.Index
	for _, name := range sources {
		s, index, err := j.summarize(ctx, name)
		if err != nil {
			return err
		}
		next[name], highest = s.Import.Next, max(highest, index)
	}
	// This keeps the versions and IDs rising that a program makes from e.Index.
	for i := range *groups {
		if err := j.Group(groupName(i)).AdvanceIndex(ctx, highest); err != nil {
			return err
		}
	}
	for _, name := range sources {
		err := eachPart(ctx, j.Group(name), next[name], func(part []record, next string) error {
			_, err := spread(j.Cluster, part, func(g *cluster.Group, batch []record) (int, error) {
				_, err := put.Do(ctx, g, batch, newKey())
				return len(batch), err
			})
			if err != nil {
				return err
			}
			return j.save(ctx, name, progress{Next: next})
		})
		if err != nil {
			return err
		}
		j.log.Info("import: copied an old group", "group", name)
	}
	return nil
}

// countBothSides returns the number of the old records, if the new groups have exactly those.
func (j importJob) countBothSides(ctx context.Context, sources []string) (int, error) {
	var old, equal int
	for _, name := range sources {
		records, found, err := j.compare(ctx, name)
		if err != nil {
			return 0, err
		}
		old, equal = old+records, equal+found
		j.log.Info("import: counted an old group", "group", name, "records", records, "found", found)
	}
	stored, err := j.countNew(ctx)
	if err != nil {
		return 0, err
	}
	switch {
	case equal != old:
		return 0, conflict("the new groups have only %d of the %d old records; keep the clients away, and repeat the request", equal, old)
	// The groups of several single services may be imported one after the other.
	case stored != old && sources[0] != singleSource:
		return 0, conflict("the new groups have %d records, and the old ones only %d; delete the other keys, and repeat the request", stored, old)
	}
	return old, nil
}

// countNew returns the number of records in the new groups.
func (j importJob) countNew(ctx context.Context) (stored int, _ error) {
	for i := range *groups {
		s, _, err := j.summarize(ctx, groupName(i))
		if err != nil {
			return 0, err
		}
		stored += s.Records
	}
	return stored, nil
}

// compare counts the records of an old group, and those that the new groups have with the same value. If the numbers differ,
// the next run copies the group again.
func (j importJob) compare(ctx context.Context, name string) (records, found int, _ error) {
	s, _, err := j.summarize(ctx, name)
	if err != nil {
		return 0, 0, err
	}
	err = eachPart(ctx, j.Group(name), "", func(part []record, _ string) error {
		n, err := spread(j.Cluster, part, func(g *cluster.Group, batch []record) (int, error) { return countEqual.Do(ctx, g, batch) })
		found += n
		return err
	})
	if err == nil && found != s.Records {
		err = j.save(ctx, name, progress{})
	}
	return s.Records, found, err
}

func (j importJob) summarize(ctx context.Context, name string) (s summary, index raft.Index, err error) {
	s, err = summarize.Do(ctx, j.Group(name), struct{}{}, newKey(), typed.IndexTo(&index))
	return s, index, err
}

func (j importJob) save(ctx context.Context, name string, p progress) error {
	_, err := setProgress.Do(ctx, j.Group(name), p, newKey())
	return err
}

// newKey returns an idempotency key, with which Do retries when the leader changes.
func newKey() typed.DoOption { return typed.ExpiringKey(rand.Text(), time.Now().Add(10*time.Minute)) }

func conflict(format string, args ...any) error {
	return service.Error(http.StatusConflict, fmt.Sprintf(format, args...))
}
