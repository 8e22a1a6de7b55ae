package typed

import (
	"context"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
)

// HasStableDigest implements extension.Machine.
func (m describer) HasStableDigest() bool {
	return !m.app.state.SavesItself() && !m.app.state.HasUserEncoding()
}

// comparedMember implements [compare.Member].
type comparedMember struct {
	*attached
	typ       *statetype.Type
	store     *store.Store
	snapshots *snapshots
}

func (m comparedMember) HasPeers() bool {
	conf := m.Node().Status().Configuration
	return len(conf.Members()) >= 2 && !m.store.Ended()
}

func (m comparedMember) Digests() bool { return m.typ.Digests() }

func (m comparedMember) Verify(ctx context.Context) error {
	_, err := m.Node().Verify(ctx)
	return err
}

// HasUnstableEncoding tests the user's encoding on a copy of the state, without the entries of any [Map].
func (m comparedMember) HasUnstableEncoding(ctx context.Context) bool {
	if !m.typ.HasUserEncoding() {
		return false
	}
	// Ignore errors and panics of the user's encoding code. The state's digest fails in the same way, and reports it.
	defer func() { _ = recover() }()
	var state statetype.Encoded
	var err error
	m.store.Capture(func(d *store.Data) { state, err = m.snapshots.draft(d, pack.OmitZero) })
	if err != nil {
		return false
	}
	copied, err := m.typ.DecodeDraft(ctx, state.Draft)
	if err != nil {
		return false
	}
	m.typ.MakeMaps(copied)
	if m.typ.Rebuilds() {
		// The function of Rebuild must not run beside a command.
		m.store.Exclusive(func(*store.Data) { err = m.typ.TryRebuild(copied) })
	}
	return err == nil && m.typ.IsUnstable(ctx, copied)
}
