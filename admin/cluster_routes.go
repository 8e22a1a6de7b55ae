package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

const (
	// lookTime is the timeout for collecting the status of all processes in the cluster. It is long enough for the
	// requests to unresponsive processes to time out first.
	lookTime = 30 * time.Second
	// pagingTime is how long the cluster's status is cached for a client that pages through a list.
	pagingTime = 10 * time.Second
)

var (
	errNoProcess   = errors.New("the directory has no process")
	errNoDirectory = errors.New("this process reaches no quorum of the directory")
)

// clusterRoutes adds the routes below /cluster.
func (h *clusterHandler) clusterRoutes(mux *http.ServeMux) {
	mux.Handle("GET /cluster", h.get(h.verdict))
	mux.Handle("GET /cluster/groups", h.get(h.listAll))
	mux.Handle("GET /cluster/group", h.get(h.findGroup))
	for name, o := range map[string]struct {
		do         func(context.Context, *http.Request) (any, error)
		parameters []string
	}{
		"create":  {h.create, []string{"name"}},
		"delete":  {h.deleteGroup, []string{"name", "discard-events"}},
		"stage":   {h.stage, []string{"name", "index"}},
		"reserve": {h.reserve, []string{"name"}},
		"adopt":   {h.adopt, []string{"group"}},
		"drain":   {h.drain, []string{"id", "retire", "leaders"}},
		"undrain": {h.undrain, []string{"id"}},
		"pause":   {h.pausing(true), nil},
		"resume":  {h.pausing(false), nil},
	} {
		mux.Handle("POST /cluster/"+name, h.post(&operation{parameters: o.parameters,
			do: func(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
				if err := h.awaitDirectory(ctx); err != nil {
					return nil, err
				}
				return o.do(ctx, r)
			}}))
	}
}

// awaitDirectory fails if the directory group has no quorum. Requests that change the cluster call it first, to fail
// early.
func (h *clusterHandler) awaitDirectory(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTime)
	defer cancel()
	if err := h.cluster.Sync(ctx); err != nil {
		return declined{fmt.Errorf("%w: %v", errNoDirectory, err)}
	}
	return nil
}

func (h *clusterHandler) look(r *http.Request, age time.Duration) (*clusterhealth.View, error) {
	ctx, cancel := context.WithTimeout(r.Context(), lookTime)
	defer cancel()
	v, err := h.cluster.Look(ctx, time.Now().Add(-age))
	if err != nil {
		return nil, &refusal{err, http.StatusServiceUnavailable}
	}
	return v, nil
}

func (h *clusterHandler) verdict(w http.ResponseWriter, r *http.Request) {
	if v, err := h.look(r, 0); err != nil {
		fail(w, err)
	} else {
		reply(w, http.StatusOK, v.Cluster)
	}
}

func (h *clusterHandler) listAll(w http.ResponseWriter, r *http.Request) {
	q, err := parseGroupQuery(r.URL.RawQuery, clusterhealth.CheckStates)
	if err != nil {
		fail(w, badRequest(err))
		return
	}
	var age time.Duration
	if q.after != "" {
		age = pagingTime
	}
	v, err := h.look(r, age)
	if err != nil {
		fail(w, err)
		return
	}
	out := adminjson.ClusterGroups{Quorum: v.Directory.Quorum, Groups: []adminjson.ClusterGroup{},
		Stages: true}
	for _, g := range v.Groups {
		if !q.selects(&g) {
			continue
		}
		if q.brief {
			g = adminjson.ClusterGroup{Name: g.Name, Group: g.Group, State: g.State, Leader: g.Leader,
				Sleeping: g.Sleeping}
		}
		// Let the page exceed its limit rather than separate two groups with the same name, because the next page
		// starts after that name. A name occurs twice if it was reused while the old group is still being deleted.
		out.Total++
		switch {
		case g.Name <= q.after:
		case len(out.Groups) < q.limit || g.Name == out.Groups[len(out.Groups)-1].Name:
			out.Groups = append(out.Groups, g)
		default:
			out.Next = out.Groups[len(out.Groups)-1].Name
		}
	}
	encode(w, http.StatusOK, out, "")
}

func (q *groupQuery) selects(g *adminjson.ClusterGroup) bool {
	return strings.HasPrefix(g.Name, q.prefix) &&
		(q.leader == "" || string(g.Leader) == q.leader) &&
		(q.member == "" || slices.Contains(g.Replicas, raft.PeerID(q.member))) &&
		(q.states == nil || slices.Contains(q.states, g.State))
}

func (h *clusterHandler) findGroup(w http.ResponseWriter, r *http.Request) {
	name, err := singleValue(r.URL.Query()["name"], "name")
	if err != nil {
		fail(w, err)
		return
	}
	confirmed := h.cluster.Confirm(r.Context())
	switch g, found := h.cluster.Lookup(name); {
	case found:
		reply(w, http.StatusOK, g)
	case confirmed:
		reply(w, http.StatusNotFound, adminjson.Failure{
			Error: fmt.Sprintf("the cluster has no group %q", name), Code: adminjson.CodeNoGroup, Changed: "no",
			Next: "correct the name, which is case-sensitive; raftctl groups lists them",
		})
	default:
		fail(w, declined{fmt.Errorf("%w, and its copy here has no group %q", errNoDirectory, name)})
	}
}

// singleValue returns the value of a parameter that must be given exactly once.
func singleValue(values []string, parameter string) (string, error) {
	if len(values) != 1 || values[0] == "" {
		return "", badRequest(fmt.Errorf("the parameter %s needs one value", parameter))
	}
	return values[0], nil
}

func (h *clusterHandler) create(ctx context.Context, r *http.Request) (any, error) {
	name, err := singleValue(r.Form["name"], "name")
	if err != nil {
		return nil, err
	}
	if err := directory.CheckName(name); err != nil {
		return nil, badRequest(err)
	}
	if err := h.cluster.Create(ctx, name); err != nil {
		return nil, err
	}
	if g, found := h.cluster.Lookup(name); found {
		return g, nil
	}
	return nil, &raft.Error{Op: "create " + name, Outcome: raft.Committed,
		Err: errors.New("the group was deleted immediately after it was created")}
}

func (h *clusterHandler) deleteGroup(ctx context.Context, r *http.Request) (any, error) {
	name, err := singleValue(r.Form["name"], "name")
	if err != nil {
		return nil, err
	}
	discard, err := switchOf(r, "discard-events")
	if err != nil {
		return nil, err
	}
	if discard {
		return adminjson.Done{Done: true}, h.cluster.Discard(ctx, name)
	}
	return adminjson.Done{Done: true}, h.cluster.Delete(ctx, name)
}

func (h *clusterHandler) stage(ctx context.Context, r *http.Request) (any, error) {
	name, err := singleValue(r.Form["name"], "name")
	if err != nil {
		return nil, err
	}
	if err := directory.CheckName(name); err != nil {
		return nil, badRequest(err)
	}
	last, err := strconv.ParseUint(r.Form.Get("index"), 10, 64)
	if err != nil || last >= directory.MaxFirst {
		return nil, badRequest(errors.New("the parameter index needs the last index of the backup"))
	}
	bytes, err := parseBytes(r.Header.Get(adminjson.BackupBytesHeader))
	if err != nil {
		return nil, err
	}
	return h.cluster.Stage(ctx, name, raft.Index(last), bytes)
}

func (h *clusterHandler) reserve(ctx context.Context, r *http.Request) (any, error) {
	names := r.Form["name"]
	if err := (&directory.Command{Stage: &directory.Stage{Names: names}}).Check(); err != nil {
		return nil, badRequest(err)
	}
	return adminjson.Done{Done: true}, h.cluster.Reserve(ctx, names)
}

// adopt adds existing groups to the cluster's directory. It validates all groups in the request before it adds any.
func (h *clusterHandler) adopt(ctx context.Context, r *http.Request) (any, error) {
	if len(r.Form["group"]) == 0 {
		return nil, badRequest(errors.New("name the groups with group=ID"))
	}
	v, err := h.look(r, 0)
	if err != nil {
		return nil, err
	}
	leaders, err := v.Adoptable(r.Form["group"])
	if err != nil {
		return nil, &refusal{err, http.StatusConflict}
	}
	for i, leader := range leaders {
		if err := h.cluster.Adopt(ctx, leader); err != nil && i == 0 {
			return nil, err
		} else if err != nil {
			return nil, &raft.Error{Op: "adopt", Outcome: raft.Unknown,
				Err: fmt.Errorf("after %d groups: %v", i, err)}
		}
	}
	return adminjson.Done{Done: true}, nil
}

func (h *clusterHandler) namedProcess(r *http.Request) (raft.PeerID, error) {
	id, err := singleValue(r.Form["id"], "id")
	if err == nil && !h.cluster.Lists(raft.PeerID(id)) {
		err = noProcess(raft.PeerID(id))
	}
	return raft.PeerID(id), err
}

func (h *clusterHandler) drain(ctx context.Context, r *http.Request) (any, error) {
	id, err := h.namedProcess(r)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"retire", "leaders"} {
		if value := r.Form.Get(name); r.Form.Has(name) && value != "true" && value != "false" {
			return nil, badRequest(fmt.Errorf("%s=%s is neither true nor false", name, value))
		}
	}
	switch retire := r.Form.Get("retire") == "true"; {
	case r.Form.Get("leaders") != "true":
		return adminjson.Done{Done: true}, h.cluster.Drain(ctx, id, retire)
	case retire:
		return nil, badRequest(errors.New("retire=true and leaders=true exclude each other"))
	}
	return adminjson.Done{Done: true}, h.cluster.DrainLeaders(ctx, id)
}

func (h *clusterHandler) undrain(ctx context.Context, r *http.Request) (any, error) {
	id, err := h.namedProcess(r)
	if err != nil {
		return nil, err
	}
	return adminjson.Done{Done: true}, h.cluster.Undrain(ctx, id)
}

func (h *clusterHandler) pausing(paused bool) func(context.Context, *http.Request) (any, error) {
	return func(ctx context.Context, _ *http.Request) (any, error) {
		return adminjson.Done{Done: true}, h.cluster.Pause(ctx, paused)
	}
}
