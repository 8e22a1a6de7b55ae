package snapshot_test

import (
	"bytes"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// fileChunk is chunk n of a file.
type fileChunk struct{ file, n int }

// transfer carries requests and replies, four at a time and answered in reverse order, until there
// are no more requests or stop returns true. It returns the chunks that were requested.
func transfer(t testing.TB, from snapshot.Store, in snapshot.Installation,
	stop func(fileChunk) bool) (requested []fileChunk) {
	t.Helper()
	var buf []byte
	for {
		var requests [][]byte
		for len(requests) < 4 {
			request, ok := in.NextRequest()
			if !ok {
				break
			}
			requests = append(requests, request)
		}
		if len(requests) == 0 {
			return requested
		}
		for i := len(requests) - 1; i >= 0; i-- {
			chunk, file, n := snapshot.RequestedChunk(requests[i])
			if chunk {
				if stop != nil && stop(fileChunk{file, n}) {
					return requested
				}
				requested = append(requested, fileChunk{file, n})
			}
			reply, err := from.Serve(0, requests[i], buf)
			require.NoError(t, err)
			require.NoError(t, in.HandleReply(requests[i], reply))
			buf = reply
		}
	}
}

func install(t testing.TB, from, to snapshot.Store, meta raft.SnapshotMeta,
	stop func(fileChunk) bool) []fileChunk {
	t.Helper()
	in, err := to.Install(meta)
	require.NoError(t, err)
	requested := transfer(t, from, in, stop)
	require.NoError(t, in.Err())
	require.True(t, in.Done())
	require.Equal(t, meta.Bytes, in.Bytes())
	got, err := in.Commit()
	require.NoError(t, err)
	require.Equal(t, meta, got)
	newest, ok := to.Newest()
	require.True(t, ok)
	require.Equal(t, meta, newest)
	return requested
}

// TestResume: after an interruption, also by a power loss, only the missing chunks are requested,
// also from another source that has the same snapshot.
func TestResume(t *testing.T) {
	slow.Test(t)
	st := state{"": noise(1, 5*chunk+7), "a": noise(2, 3*chunk), "b": noise(3, 10)}
	for stopAt := range 10 {
		source, other, files := mem(1), mem(2), mem(3)
		from := open(t, source, "s")
		meta := mustSave(t, source, from, at(9), st)
		second := open(t, other, "s")
		install(t, from, second, meta, nil)
		to := open(t, files, "s")
		in, err := to.Install(meta)
		require.NoError(t, err)
		count := 0
		first := transfer(t, from, in, func(fileChunk) bool { count++; return count > stopAt })
		require.Len(t, first, stopAt)
		switch stopAt % 3 {
		case 0:
			files.Kill()
			to = open(t, files, "s")
			for _, dir := range list(t, files, "s") { // an interrupted copy
				require.NoError(t, put(files, path.Join("s", dir, "copy"), []byte("x")))
			}
		case 1:
			files.Crash(vfs.KeepAll)
			to = open(t, files, "s")
		case 2:
			_, err := to.Install(meta)
			require.ErrorIs(t, err, raft.ErrBusy)
			require.NoError(t, in.Close())
		}
		_, ok := to.Newest()
		require.False(t, ok, "an incomplete snapshot is not published")
		require.NoError(t, to.Collect(0), "the interrupted install stays")
		rest := install(t, second, to, meta, nil)
		require.ElementsMatch(t, []fileChunk{{0, 0}, {0, 1}, {0, 2}, {0, 3}, {0, 4}, {0, 5}, {1, 0},
			{1, 1},
			{1, 2}, {2, 0}}, append(first, rest...))
		requireState(t, st, to, at(9))
		require.Equal(t, []string{snapshot.PublishedName(at(9))}, list(t, files, "s"))
		require.Len(t, list(t, files, path.Join("s", snapshot.PublishedName(at(9)))), 4)
		require.Empty(t, install(t, second, to, meta, nil), "nothing is missing")
	}
}

// TestUnchangedFiles: content that the previous snapshot or an abandoned install has is not
// requested again, with hard links and without.
func TestUnchangedFiles(t *testing.T) {
	slow.Test(t)
	for _, link := range []bool{true, false} {
		var files vfs.FS = mem(1)
		if !link {
			files = unlinking{files}
		}
		big, more, fresh := noise(1, 2*chunk+1), noise(2, chunk+1), noise(3, 2*chunk)
		from, to := open(t, files, "from"), open(t, files, "to")
		first := mustSave(t, files, from, at(1), state{"": []byte("1"), "big": big})
		second := mustSave(t, files, from, at(2), state{"": []byte("2"), "big": big, "more": more})
		third := mustSave(t, files, from, at(3), state{"": []byte("3"), "a": big, "more": more,
			"z": fresh})
		require.Len(t, install(t, from, to, first, nil), 4)

		in, err := to.Install(second)
		require.NoError(t, err)
		require.ElementsMatch(t, []fileChunk{{0, 0}, {2, 0}, {2, 1}}, transfer(t, from, in, nil))
		require.True(t, in.Done())
		require.NoError(t, in.Close())
		require.NoError(t, to.Close())
		to = open(t, files, "to")

		in, err = to.Install(third)
		require.NoError(t, err)
		require.ElementsMatch(t, []fileChunk{{0, 0}, {3, 0}, {3, 1}}, transfer(t, from, in, nil))
		require.Equal(t, third.Bytes, in.Bytes())
		_, err = in.Commit()
		require.NoError(t, err)
		requireState(t, state{"": []byte("3"), "a": big, "more": more, "z": fresh}, to, at(3))
		require.Equal(t, []string{snapshot.PublishedName(at(1)), snapshot.PublishedName(at(3))},
			list(t, files, "to"))
	}
}

// TestReusedFileIsDamaged: if a file of the previous snapshot is damaged, only its damaged chunks
// are requested. The previous snapshot is not written to.
func TestReusedFileIsDamaged(t *testing.T) {
	files := mem(1)
	big := noise(1, 3*chunk)
	from, to := open(t, files, "from"), open(t, files, "to")
	first := mustSave(t, files, from, at(1), state{"": []byte("1"), "big": big})
	second := mustSave(t, files, from, at(2), state{"": []byte("2"), "big": big})
	install(t, from, to, first, nil)
	bad := path.Join("to", snapshot.PublishedName(at(1)), snapshot.ContentName(1))
	require.NoError(t, files.FlipBit(bad, chunk+5, 0))
	require.ElementsMatch(t, []fileChunk{{0, 0}, {1, 1}}, install(t, from, to, second, nil))
	requireState(t, state{"": []byte("2"), "big": big}, to, at(2))
	require.ErrorIs(t, to.Verify(at(1)), raft.ErrCorrupt)
	require.NoError(t, to.Verify(at(2)))
}

// TestWrongReplies: a reply to another request is rejected, and the chunk is requested again.
func TestWrongReplies(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	st := state{"": noise(1, 2*chunk), "f": noise(2, 100)}
	meta := mustSave(t, files, from, at(1), st)
	another := mustSave(t, files, from, at(2), state{"": noise(3, 2*chunk), "f": noise(4, 100)})
	serve := func(s snapshot.Store, request []byte) []byte {
		reply, err := s.Serve(0, request, nil)
		require.NoError(t, err)
		return reply
	}
	in, err := to.Install(meta)
	require.NoError(t, err)
	foreign, err := open(t, files, "third").Install(another)
	require.NoError(t, err)
	manifest, ok := in.NextRequest()
	require.True(t, ok)
	_, ok = in.NextRequest()
	require.False(t, ok, "the manifest comes first")
	foreignManifest, _ := foreign.NextRequest()
	reply := serve(from, foreignManifest)
	require.NoError(t, foreign.HandleReply(foreignManifest, reply))
	require.ErrorIs(t, in.HandleReply(manifest, reply), raft.ErrCorrupt, "of another snapshot")
	manifest, ok = in.NextRequest()
	require.True(t, ok)
	in.Retry(manifest)
	manifest, ok = in.NextRequest()
	require.True(t, ok)
	require.NoError(t, in.HandleReply(manifest, serve(from, manifest)))

	var requests [][]byte
	for request, ok := in.NextRequest(); ok; request, ok = in.NextRequest() {
		requests = append(requests, request)
	}
	require.Len(t, requests, 3)
	other, _ := foreign.NextRequest()
	require.ErrorIs(t, in.HandleReply(requests[0], serve(from, other)), raft.ErrCorrupt,
		"from another snapshot")
	require.ErrorIs(t, in.HandleReply(requests[1], serve(from, requests[2])), raft.ErrCorrupt,
		"another chunk")
	right := serve(from, requests[2])
	require.ErrorIs(t, in.HandleReply(requests[2], right[:len(right)-1]), raft.ErrCorrupt, "cut off")
	require.Zero(t, in.Bytes())
	require.NoError(t, in.Err())
	require.NoError(t, in.HandleReply(requests[0], serve(from, requests[0])),
		"no longer in flight: ignored")
	require.Zero(t, in.Bytes())

	request, ok := in.NextRequest()
	require.True(t, ok)
	require.Equal(t, requests[0], request, "requested again")
	reply = serve(from, request)
	require.NoError(t, in.HandleReply(request, reply))
	require.NoError(t, in.HandleReply(request, reply), "a duplicate does nothing")
	require.EqualValues(t, chunk, in.Bytes())
	require.Error(t, in.HandleReply([]byte("nonsense"), reply))
	_, err = in.Commit()
	require.Error(t, err, "the snapshot is incomplete")

	request, ok = in.NextRequest()
	require.True(t, ok)
	in.Retry(request)
	in.Retry(request)
	requested := transfer(t, from, in, nil)
	require.ElementsMatch(t, []fileChunk{{0, 1}, {1, 0}}, requested)
	_, err = in.Commit()
	require.NoError(t, err)
	requireState(t, st, to, at(1))
}

// TestWrongChecksums: a reply with any flipped bit is rejected, and too many of them fail the
// installation.
func TestWrongChecksums(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	meta := mustSave(t, files, from, at(1), state{"": noise(1, 20)})
	in, err := to.Install(meta)
	require.NoError(t, err)
	request, ok := in.NextRequest()
	require.True(t, ok)
	reply, err := from.Serve(0, request, nil)
	require.NoError(t, err)
	require.NoError(t, in.HandleReply(request, reply))
	for i := range snapshot.MaxBadReplies {
		require.NoError(t, in.Err())
		request, ok := in.NextRequest()
		require.True(t, ok)
		reply, err := from.Serve(0, request, nil)
		require.NoError(t, err)
		bad := bytes.Clone(reply)
		bad[i*len(bad)/snapshot.MaxBadReplies] ^= 4
		require.ErrorIs(t, in.HandleReply(request, bad), raft.ErrCorrupt)
	}
	require.ErrorIs(t, in.Err(), raft.ErrCorrupt)
	_, ok = in.NextRequest()
	require.False(t, ok)
	require.False(t, in.Done())
	_, err = in.Commit()
	require.ErrorIs(t, err, raft.ErrCorrupt)
	require.NoError(t, in.Close())
	require.Len(t, install(t, from, to, meta, nil), 1, "the rest comes from another source")
}

// TestInvalidRepliesWithValidChecksumsAreRejected: replies and manifests with invalid content are rejected although their own checksums
// are right.
func TestInvalidRepliesWithValidChecksumsAreRejected(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	meta := mustSave(t, files, from, at(1), state{"": noise(1, 20)})
	in, err := to.Install(meta)
	require.NoError(t, err)
	manifest, _ := in.NextRequest()
	reply, err := from.Serve(0, manifest, nil)
	require.NoError(t, err)
	require.NoError(t, in.HandleReply(manifest, reply))
	for _, flip := range []int{snapshot.ReplyHead, 36, 4, 8, 26, 30} {
		request, ok := in.NextRequest()
		require.True(t, ok)
		reply, err := from.Serve(0, request, nil)
		require.NoError(t, err)
		reply[flip] ^= 2
		snapshot.FixReply(reply)
		require.Error(t, in.HandleReply(request, reply), "byte %d", flip)
	}
	require.Zero(t, in.Bytes())
	require.NoError(t, in.Close())

	require.NoError(t, from.Close())
	name := path.Join("from", snapshot.PublishedName(at(1)), snapshot.ManifestName)
	lie := snapshot.WrongSHA(content(t, files, name))
	require.NoError(t, files.Remove(name))
	require.NoError(t, put(files, name, lie))
	from = open(t, files, "from")
	in, err = to.Install(meta)
	require.NoError(t, err)
	for range 2 {
		require.NoError(t, in.Err())
		request, ok := in.NextRequest()
		require.True(t, ok)
		reply, err := from.Serve(0, request, nil)
		require.NoError(t, err)
		err = in.HandleReply(request, reply)
		require.True(t, err == nil || !in.Done())
	}
	require.ErrorIs(t, in.Err(), raft.ErrCorrupt)
	require.NoError(t, in.Close())
	require.Empty(t, list(t, files, "to"))
	var stream bytes.Buffer
	require.NoError(t, from.Export(&stream, at(1)))
	_, err = to.Import(&stream)
	require.ErrorIs(t, err, raft.ErrCorrupt)
	require.Empty(t, list(t, files, "to"))
}

// TestServeRefuses: requests for a snapshot that is not there, or of another group, fail at once.
func TestServeRefuses(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	meta := mustSave(t, files, from, at(1), state{"": noise(1, 20)})
	in, err := to.Install(meta)
	require.NoError(t, err)
	manifest, _ := in.NextRequest()
	_, err = from.Serve(0, manifest[:len(manifest)-1], nil)
	require.ErrorIs(t, err, raft.ErrCorrupt)
	o := options()
	o.Cluster = "d"
	stranger, err := snapshot.Open(files, "stranger", o)
	require.NoError(t, err)
	_, err = stranger.Serve(0, manifest, nil)
	require.ErrorIs(t, err, raft.ErrWrongCluster)

	reply, err := from.Serve(0, manifest, nil)
	require.NoError(t, err)
	require.NoError(t, in.HandleReply(manifest, reply))
	request, _ := in.NextRequest()
	// The source finds its snapshot damaged: it says so, and no longer offers it.
	require.NoError(t, files.FlipBit(path.Join("from", snapshot.PublishedName(at(1)), "state"), 3, 3))
	reply, err = from.Serve(0, request, make([]byte, 0, snapshot.MaxReplyBytes))
	require.NoError(t, err)
	require.ErrorIs(t, in.HandleReply(request, reply), snapshot.ErrGone)
	_, ok := from.Newest()
	require.False(t, ok)
	require.NoError(t, in.Close())

	// Another member's snapshot up to the same entry is not accepted in its place.
	second := mustSave(t, files, from, at(1), state{"": noise(1, 21)})
	in, err = to.Install(meta)
	require.NoError(t, err)
	request, _ = in.NextRequest()
	reply, err = from.Serve(0, request, nil)
	require.NoError(t, err)
	require.ErrorIs(t, in.HandleReply(request, reply), snapshot.ErrGone,
		"not the snapshot that was named")
	require.NoError(t, in.Close())
	install(t, from, to, second, nil)
}

// TestSourceChanges: if a new source's snapshot has other bytes, everything that differs is
// requested.
func TestSourceChanges(t *testing.T) {
	files := mem(1)
	one, two, to := open(t, files, "one"), open(t, files, "two"), open(t, files, "to")
	same := noise(1, 2*chunk)
	first := mustSave(t, files, one, at(5), state{"": noise(2, 2*chunk), "same": same})
	st := state{"": noise(3, 2*chunk), "same": same}
	second := mustSave(t, files, two, at(5), st)
	in, err := to.Install(first)
	require.NoError(t, err)
	transfer(t, one, in, nil)
	require.NoError(t, in.Close())
	require.ElementsMatch(t, []fileChunk{{0, 0}, {0, 1}}, install(t, two, to, second, nil))
	requireState(t, st, to, at(5))
}

// TestSourceReplaces: a source replaces its damaged snapshot by one up to the same entry, with
// another size. That is not the snapshot that the leader has named, so it is not installed.
func TestSourceReplaces(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	named := mustSave(t, files, from, at(5), state{"": noise(1, 100)})
	require.NoError(t, files.FlipBit(path.Join("from", snapshot.PublishedName(at(5)), "state"), 0, 0))
	require.ErrorIs(t, from.Verify(at(5)), raft.ErrCorrupt)
	now := mustSave(t, files, from, at(5), state{"": noise(1, 101)})
	in, err := to.Install(named)
	require.NoError(t, err)
	request, ok := in.NextRequest()
	require.True(t, ok)
	reply, err := from.Serve(0, request, nil)
	require.NoError(t, err)
	require.ErrorIs(t, in.HandleReply(request, reply), snapshot.ErrGone)
	require.ErrorIs(t, in.Err(), snapshot.ErrGone)
	require.NoError(t, in.Close())
	install(t, from, to, now, nil)
}

// TestCollectRemovesOldInstalls: what is left of an install is removed once a newer snapshot is
// here.
func TestCollectRemovesOldInstalls(t *testing.T) {
	files := mem(1)
	from, to := open(t, files, "from"), open(t, files, "to")
	meta := mustSave(t, files, from, at(5), state{"": noise(1, 100)})
	in, err := to.Install(meta)
	require.NoError(t, err)
	transfer(t, from, in, nil)
	mustSave(t, files, to, at(6), state{})
	require.NoError(t, to.Collect(0))
	require.Len(t, list(t, files, "to"), 2, "an installation is open")
	require.NoError(t, in.Close())
	require.NoError(t, to.Collect(0))
	require.Equal(t, []string{snapshot.PublishedName(at(6))}, list(t, files, "to"))
}
