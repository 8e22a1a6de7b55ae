package mesh

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// An introduction says which member a process runs in one group. The opener of a stream introduces a few of its members
// in the handshake and with each ping. The receiver answers with its own members of the same groups. See
// wrong_process.go for their use.
type introduction struct {
	group raft.GroupID
	// id is empty if the process runs no member of the group.
	id raft.PeerID
	// life is the group's random ID, or 0 if the member does not know it.
	life uint64
}

const (
	// maxIntroductions limits the introductions in a header or a frame, so that a ping's cost does not grow with the
	// number of groups.
	maxIntroductions = 8
	// maxIntroductionsBytes is the size of the longest list: each introduction has two IDs, 16 digits and 3 separators.
	maxIntroductionsBytes = maxIntroductions * (2*raft.MaxIDBytes + 16 + 3)
	// maxListedIDs limits the member IDs that a process lists in a handshake.
	maxListedIDs = 4
)

func formatIntroductions(list []introduction) string {
	words := make([]string, len(list))
	for i, m := range list {
		words[i] = fmt.Sprintf("%s/%s/%x", m.group, m.id, m.life)
	}
	return strings.Join(words, " ")
}

// parseIntroductions skips malformed introductions, and ignores any fields that a later release appends.
func parseIntroductions(text string) (list []introduction) {
	for word := range strings.FieldsSeq(text) {
		fields := strings.SplitN(word, "/", 4)
		if len(fields) < 3 || len(list) == maxIntroductions {
			continue
		}
		life, err := strconv.ParseUint(fields[2], 16, 64)
		m := introduction{raft.GroupID(fields[0]), raft.PeerID(fields[1]), life}
		if err == nil && m.group.Validate() == nil && (m.id == "" || m.id.Validate() == nil) {
			list = append(list, m)
		}
	}
	return list
}

// parseIDs returns the valid member IDs in a handshake's list.
func parseIDs(text string) (ids []raft.PeerID) {
	for word := range strings.FieldsSeq(text) {
		if id := raft.PeerID(word); id.Validate() == nil && len(ids) < maxListedIDs {
			ids = append(ids, id)
		}
	}
	return ids
}

// Identified is the handler of a member that can distinguish its group from others of the same name. The methods must
// not block.
type Identified interface {
	// Life returns the group's random ID, or 0 if the member does not know it for certain.
	Life() uint64
	// Doubts reports whether the member has reason to think that a peer is in another group. life is the result of the
	// peer's Life, or 0 if that is unknown.
	Doubts(peer raft.PeerID, life uint64) bool
}

// localMembers lists the members that are registered in this process.
type localMembers struct {
	// mu is read-locked during calls of a handler, so that no call follows the member's removal.
	mu     sync.RWMutex
	groups map[raft.GroupID]localMember
	// ids counts the groups for each member ID.
	ids map[raft.PeerID]int
}

type localMember struct {
	id raft.PeerID
	// handler is nil unless the member's handler implements Identified.
	handler Identified
}

func (l *localMembers) add(m transport.Member, h transport.Handler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups == nil {
		l.groups, l.ids = make(map[raft.GroupID]localMember), make(map[raft.PeerID]int)
	}
	identified, _ := h.(Identified)
	l.groups[m.Group] = localMember{m.ID, identified}
	l.ids[m.ID]++
}

func (l *localMembers) remove(group raft.GroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, ok := l.groups[group]
	if !ok {
		return
	}
	delete(l.groups, group)
	l.ids[m.id]--
	if l.ids[m.id] == 0 {
		delete(l.ids, m.id)
	}
}

func (l *localMembers) removeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.groups, l.ids = nil, nil
}

// introduce returns the introduction of this process's member of a group, and whether its handler is [Identified].
func (l *localMembers) introduce(group raft.GroupID) (_ introduction, isIdentified bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	m := l.groups[group]
	if m.handler == nil {
		return introduction{group: group, id: m.id}, false
	}
	return introduction{group, m.id, m.handler.Life()}, true
}

// answer returns the encoded introductions of this process's members in the groups of a peer's introductions.
func (l *localMembers) answer(theirs []introduction) string {
	own := make([]introduction, len(theirs))
	for i, m := range theirs {
		own[i], _ = l.introduce(m.group)
	}
	return formatIntroductions(own)
}

// doubts reports whether this process's member of the peer's group doubts that the peer is in that group.
func (l *localMembers) doubts(peer introduction) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	h := l.groups[peer.group].handler
	return h != nil && h.Doubts(peer.id, peer.life)
}

// formatIDs returns the first few member IDs of this process, for a handshake.
func (l *localMembers) formatIDs() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	ids := slices.Sorted(maps.Keys(l.ids))
	return joinIDs(ids[:min(len(ids), maxListedIDs)], " ")
}

func joinIDs(ids []raft.PeerID, separator string) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = string(id)
	}
	return strings.Join(words, separator)
}
