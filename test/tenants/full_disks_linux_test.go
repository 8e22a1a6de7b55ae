package tenants

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

// The sizes of the file systems, in MiB.
const smallDisk, largeDisk = 32, 512

// TestLongDeadProcessAndFullDisksAreReplaced follows docs/CLUSTER_RUNBOOK.md, "The disks are full".
func TestLongDeadProcessAndFullDisksAreReplaced(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs up to five processes on file systems of their own: set JRAFT_LONG=1")
	}
	for name, second := range map[string]int{"one disk is full": largeDisk, "both disks are full": smallDisk} {
		t.Run(name, func(t *testing.T) {
			d := newDiskDrill(t, smallDisk, second, smallDisk)
			dead, full := d.old[2], d.old[:1]
			if second == smallDisk {
				full = d.old[:2]
			}
			d.kill(dead)
			d.fill(full...)

			for _, p := range append([]*process{dead}, full...) {
				d.startSuccessor(p)
			}
			d.drainIfListed(dead)
			for _, p := range full {
				d.drain(p)
				d.kill(p)
			}
			d.requireWhole()
		})
	}
	t.Run("the full process lacks commands", func(t *testing.T) {
		d := newDiskDrill(t, smallDisk, largeDisk, largeDisk)
		full, dead := d.old[0], d.old[2]
		fillDisk(t, filepath.Dir(full.dir))
		// The other two voters commit more than the full one can store. The repair can't replace that one without a fourth process.
		for range 100 {
			d.insist(t.Context(), "POST", "/tenants/filler/jobs?payload="+strings.Repeat("x", 128<<10), "")
		}
		d.kill(dead)
		d.startSuccessor(dead)
		d.await("the drain is stored", func() error {
			_, err := ask[struct{}](d.site, d.old[1], "POST", "/raft/cluster/drain?id="+string(dead.id))
			return err
		})
		d.await("the report names the obstacle", func() error { return d.operate("the change waits for n1, whose disk is too full", "members") })

		d.kill(full)
		moved := *full
		moved.dir = filepath.Join(d.takeSpareDisk(), "data")
		moved.args = slices.Clone(full.args)
		moved.args[slices.Index(moved.args, full.dir)] = moved.dir
		require.NoError(t, os.CopyFS(moved.dir, os.DirFS(full.dir)))
		d.launch(&moved)
		d.await("n1 answers", func() error { return d.operate("n1", "members") })
		d.drainIfListed(dead)
		d.requireWhole()
	})
}

// diskDrill is a cluster of three processes, each on a file system of its own. It has some tenants with a job each, and the tenant
// "filler".
type diskDrill struct {
	*ledger
	raftctl    string
	old        []*process
	spareDisks []string
}

func newDiskDrill(t *testing.T, sizes ...int) *diskDrill {
	d := &diskDrill{}
	// The disks are mounted first, so that they outlast the processes.
	for _, size := range append(sizes, largeDisk, largeDisk, largeDisk) {
		d.spareDisks = append(d.spareDisks, mountDisk(t, size))
	}
	d.ledger, d.raftctl = &ledger{site: newSite(t), jobs: make([][]string, 4)}, launch.Build(t, "../../cmd/raftctl")
	for _, zone := range []string{"east", "north", "west"} {
		d.old = append(d.old, d.startIn(filepath.Join(d.takeSpareDisk(), "data"), zone))
	}
	d.await("the cluster is bootstrapped", func() error { return d.operate("done", "bootstrap") })
	d.await("all processes are ready", d.checkReady)
	d.insist(t.Context(), "PUT", "/tenants/filler", "")
	d.forEachTenant(func(tenant int) {
		d.insist(t.Context(), "PUT", fmt.Sprint("/tenants/t", tenant), "")
		d.enqueue(t.Context(), tenant)
	})
	d.await("the cluster is healthy", func() error { return d.operate("no problems found", "members") })
	return d
}

func (d *diskDrill) takeSpareDisk() (disk string) {
	disk, d.spareDisks = d.spareDisks[0], d.spareDisks[1:]
	return disk
}

// fill takes the free space of the processes' disks, and then uses up the space that their logs have allocated. It pauses between
// the commands, so that the leader learns of a full disk before the follower has to refuse a command.
func (d *diskDrill) fill(processes ...*process) {
	for _, p := range processes {
		fillDisk(d.t, filepath.Dir(p.dir))
	}
	for _, size := range []int{32 << 10, 100} {
		d.await(fmt.Sprintf("commands of %d bytes are refused", size), func() error {
			r := d.send(d.running()[0], "POST", "/tenants/filler/jobs?payload="+strings.Repeat("x", size), "")
			if r.status == http.StatusOK || !strings.Contains(r.body, raft.ErrDiskFull.Error()) {
				return fmt.Errorf("the answer is %d: %.200s", r.status, r.body)
			}
			return nil
		})
	}
	d.await("the report names the full disk", func() error { return d.operate("the disk is full", "members") })
}

// startSuccessor starts an empty process with a large disk in the zone of an old one, and waits until it has joined.
func (d *diskDrill) startSuccessor(old *process) {
	p := d.startIn(filepath.Join(d.takeSpareDisk(), "data"), old.zone)
	d.await(string(p.id)+" has joined", func() error { return d.operate(fmt.Sprintf("(?m)^%s +%s ", p.zone, p.id), "members") })
}

func (d *diskDrill) drain(p *process) { require.NoError(d.t, d.tryDrain(p)) }

// drainIfListed drains a dead process, unless the cluster has replaced and forgotten that process by itself.
func (d *diskDrill) drainIfListed(p *process) {
	if err := d.tryDrain(p); err != nil {
		require.ErrorContains(d.t, err, fmt.Sprintf("the directory has no process %q", p.id))
	}
}

func (d *diskDrill) tryDrain(p *process) error {
	return d.operate("done. "+string(p.id)+" has no replicas", "drain", string(p.id), "--retire", "--yes")
}

// requireWhole checks that all tenants take commands, have all their jobs, and outlive one more failure.
func (d *diskDrill) requireWhole() {
	d.await("all processes are ready", d.checkReady)
	d.await("the cluster is healthy", func() error { return d.operate("no problems found", "members") })
	d.kill(d.running()[0])
	d.insist(d.t.Context(), "POST", "/tenants/filler/jobs?payload=x", "")
	d.forEachTenant(func(tenant int) { d.enqueue(d.t.Context(), tenant) })
	d.forEachTenant(d.verify)
}

// operate runs raftctl with the addresses of the running processes. It returns an error unless the output matches the pattern.
func (d *diskDrill) operate(pattern string, args ...string) error {
	authority := filepath.Join(d.t.TempDir(), "ca.crt")
	require.NoError(d.t, os.WriteFile(authority, []byte(d.root.PEM), 0o600))
	var addrs []string
	for _, p := range d.running() {
		addrs = append(addrs, p.url+"/raft")
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*launch.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.raftctl, args...)
	cmd.Env = append(os.Environ(), "RAFTCTL_ADDR="+strings.Join(addrs, ","), "RAFTCTL_CA="+authority,
		"RAFTCTL_HEADER=Authorization: Bearer "+password)
	out, err := cmd.CombinedOutput()
	if !regexp.MustCompile(pattern).Match(out) {
		return fmt.Errorf("raftctl %s ends with the error %v, and prints:\n%s", strings.Join(args, " "), err, out)
	}
	d.t.Logf("$ raftctl %s\n%s", strings.Join(args, " "), out)
	return nil
}

// mountDisk returns a new file system, or skips the test.
func mountDisk(t *testing.T, mebibytes int) string {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mebibytes)); err != nil {
		t.Skip("can't mount a small tmpfs:", err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

// fillDisk gives all free space to another program's file.
func fillDisk(t *testing.T, disk string) {
	f, err := os.Create(filepath.Join(disk, "other"))
	require.NoError(t, err)
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
}
