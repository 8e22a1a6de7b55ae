package deploy

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var buildImage = flag.Bool("image", false, "build deploy/Dockerfile with buildah")

// imageBuilder runs buildah on an image store of its own. It needs neither a registry nor a container runtime.
type imageBuilder struct {
	t     *testing.T
	store string
}

func (b imageBuilder) try(args ...string) (string, error) {
	own := []string{"--storage-driver=vfs", "--root=" + b.store + "/root", "--runroot=" + b.store + "/run"}
	cmd := exec.CommandContext(b.t.Context(), "buildah", append(own, args...)...)
	cmd.Dir, cmd.Env = "../..", []string{"PATH=" + os.Getenv("PATH"), "HOME=" + b.store, "BUILDAH_ISOLATION=chroot"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (b imageBuilder) must(args ...string) string {
	b.t.Helper()
	out, err := b.try(args...)
	require.NoError(b.t, err, out)
	return out
}

// commitGoImage stores a substitute for the Go image under that image's name. The substitute is almost empty. The
// returned flags mount this machine's shell, Go toolchain and Go caches into it.
func (b imageBuilder) commitGoImage(name string) (mounts []string) {
	for _, dir := range []string{"/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib"} {
		if _, err := os.Stat(dir); err == nil {
			mounts = append(mounts, "--volume="+dir+"/:"+dir+":ro")
		}
	}
	// The base has no git history to stamp into the programs, and must download nothing.
	config := []string{"config", "--env=PATH=/GOROOT/bin:/bin", "--env=GOFLAGS=-buildvcs=false", "--env=GOPROXY=off"}
	for variable, mode := range map[string]string{"GOROOT": "ro", "GOMODCACHE": "ro", "GOCACHE": "rw"} {
		dir, err := exec.Command("go", "env", variable).Output()
		require.NoError(b.t, err)
		mounts = append(mounts, "--volume="+strings.TrimSpace(string(dir))+":/"+variable+":"+mode)
		config = append(config, "--env="+variable+"=/"+variable)
	}
	files := b.t.TempDir()
	require.NoError(b.t, os.MkdirAll(filepath.Join(files, "tmp"), 0o755))
	require.NoError(b.t, os.MkdirAll(filepath.Join(files, "etc/ssl/certs"), 0o755))
	require.NoError(b.t, os.WriteFile(filepath.Join(files, "etc/ssl/certs/ca-certificates.crt"), nil, 0o644))

	for _, step := range [][]string{
		{"from", "--name=base", "scratch"},
		{"copy", "base", files, "/"},
		append(config, "base"),
		slices.Concat([]string{"run"}, mounts, []string{"base", "/bin/sh", "-c", "go version"}),
	} {
		if out, err := b.try(step...); err != nil {
			b.t.Skipf("buildah can't run a container on this machine: buildah %s: %v: %s", step[0], err, out)
		}
	}
	b.must("commit", "base", name)
	return mounts
}

func TestDockerfile(t *testing.T) {
	if !*buildImage {
		t.Skip("it compiles two programs without cgo: pass -image, or use .ci/run image")
	}
	if _, err := exec.LookPath("buildah"); err != nil || os.Geteuid() != 0 {
		t.Skip("it needs buildah, and root")
	}
	out, err := exec.Command("go", "-C", "../..", "mod", "download").CombinedOutput()
	require.NoError(t, err, string(out))
	b := imageBuilder{t, t.TempDir()}
	mounts := b.commitGoImage(regexp.MustCompile(`FROM (\S+)`).FindStringSubmatch(read(t, "deploy/Dockerfile"))[1])

	b.must(slices.Concat([]string{"build", "--pull-never"}, mounts,
		strings.Fields("-f deploy/Dockerfile --build-arg MAIN=./examples/queue -t queue:1 ."))...)

	require.Contains(t, b.must("inspect", "--type=image", "--format={{.OCIv1.Config.User}} {{.OCIv1.Config.Entrypoint}}",
		"queue:1"), "65532:65532 [/bin/service]")
	b.must("from", "--pull-never", "--name=queue", "queue:1")
	require.Contains(t, b.must("run", "queue", "/bin/service", "inspect", "help"), "inspect verify")
	require.Contains(t, b.must("run", "queue", "raftctl", "backup", "--help"), "--keep")
}
