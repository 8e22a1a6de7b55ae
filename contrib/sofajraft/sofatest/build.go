package sofatest

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

//go:embed java
var sources embed.FS

// Version is the version of sofa-jraft, unless SOFAJRAFT_VERSION names another one.
const Version = "1.4.1"

func version() string {
	if v := os.Getenv("SOFAJRAFT_VERSION"); v != "" {
		return v
	}
	return Version
}

// ErrUnavailable is wrapped by errors about a missing prerequisite, such as Java or Maven.
var ErrUnavailable = errors.New("members of sofa-jraft can't run here")

var build struct {
	once sync.Once
	dir  string
	err  error
}

// Ready builds the Java member, which takes about 15 s the first time. An error that wraps [ErrUnavailable] says what
// to install.
func Ready() error {
	build.once.Do(func() { build.dir, build.err = prepare() })
	return build.err
}

func prepare() (string, error) {
	for _, program := range []string{"java", "mvn"} {
		if _, err := exec.LookPath(program); err != nil {
			return "", fmt.Errorf("%w: there is no %s; install a JDK of version 25 or later and Maven", ErrUnavailable, program)
		}
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	var all []byte
	err = eachSource(func(_ string, b []byte) error {
		all = append(all, b...)
		return nil
	})
	if err != nil {
		return "", err
	}
	key := fmt.Sprintf("%s-%08x", version(), raft.Checksum(all))
	dir := filepath.Join(cache, "jraft-sofatest", key)
	if _, err := os.Stat(filepath.Join(dir, "target")); err == nil {
		return dir, nil
	}
	return dir, compile(dir)
}

func eachSource(f func(name string, b []byte) error) error {
	return fs.WalkDir(sources, "java", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := sources.ReadFile(name)
		if err != nil {
			return err
		}
		return f(strings.TrimPrefix(name, "java/"), b)
	})
}

// compile builds in a temporary directory, and then renames it to dir, because several processes may build at once.
func compile(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	temporary, err := os.MkdirTemp(filepath.Dir(dir), "build-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	err = eachSource(func(name string, b []byte) error {
		file := filepath.Join(temporary, name)
		return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, b, 0o644))
	})
	if err != nil {
		return err
	}
	out, err := exec.Command("mvn", "-q", "-B", "-f", filepath.Join(temporary, "pom.xml"),
		"-Djraft.version="+version(), "package").CombinedOutput()
	for _, lacks := range []string{
		"Could not transfer", "Could not resolve", "Non-resolvable", "Could not find artifact",
		"No compiler is provided", "release version", "invalid target release",
	} {
		if err != nil && strings.Contains(string(out), lacks) {
			return fmt.Errorf("%w: Maven can't build the Java member: %s", ErrUnavailable, out)
		}
	}
	if err != nil {
		return fmt.Errorf("build the Java member: %w: %s", err, out)
	}
	if err := os.Rename(temporary, dir); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, there := os.Stat(filepath.Join(dir, "target")); there != nil {
			return err
		}
	}
	return nil
}
