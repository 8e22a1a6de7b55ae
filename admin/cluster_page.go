package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/raft"
)

// clusterPageHeader gives the pages of a cluster's processes and groups the URL of the cluster's page, relative to the
// request. They can't derive it from their own URL, because the program chooses where it mounts the handler.
const clusterPageHeader = "Raft-Cluster-Page"

func (h *clusterHandler) runsGroup(id string) bool {
	_, runs := h.cluster.Host().Group(raft.GroupID(id))
	return runs
}

// redirectToGroup sends a browser to the page of the group whose name or ID is in the parameter "group". If no process
// that answers has that group, the browser gets the cluster's page, with a search for the name.
func (h *clusterHandler) redirectToGroup(w http.ResponseWriter, r *http.Request) {
	wanted := r.URL.Query().Get("group")
	name, _ := h.cluster.Stray(raft.GroupID(wanted))
	target := "./?" + url.Values{"prefix": {name}}.Encode()
	if v, err := h.look(r, 0); err == nil {
		target = cmp.Or(pageOfGroup(v, wanted), target)
	}
	// http.Redirect would make the URL absolute, without the prefix that the program has stripped.
	w.Header().Set("Location", target)
	w.WriteHeader(http.StatusSeeOther)
}

// pageOfGroup returns the relative URL of a group's page on its leader, or else on another process that is up. It returns
// "" if there is no such page.
func pageOfGroup(v *clusterhealth.View, nameOrID string) string {
	for i := range v.Groups {
		g := &v.Groups[i]
		if (g.Name != nameOrID && string(g.Group) != nameOrID) || g.State == adminjson.Deleting || g.State == adminjson.Creating {
			continue
		}
		at := g.Leader
		for _, p := range v.Processes {
			if p.State == adminjson.Up && slices.Contains(g.Replicas, p.ID) {
				at = cmp.Or(at, p.ID)
			}
		}
		if at != "" {
			return "./~" + url.PathEscape(string(at)) + "/?" + url.Values{"group": {string(g.Group)}}.Encode()
		}
	}
	return ""
}
