package tidy

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
	"testing"
)

// pure are the packages without goroutine, clock, I/O or randomness of their own. internal/vfs and
// transport are missing because they are there to touch the world, and logmanager/boltlog because
// bbolt opens its file itself. internal/member/apply runs the user's code, in goroutines.
var pure = []string{
	"raft", "internal/invariant", "internal/core", "internal/member", "internal/operate/health",
	"ballotbox", "replicator", "logmanager", "fsm", "snapshot", "internal/engine/admission",
	"internal/operate/discovery", "internal/operate/policy", "internal/operate/balance", "internal/operate/room",
	"internal/core/liveness", "internal/engine/shard", "internal/disk/logarchive",
	"internal/engine/trialwatch", "internal/engine/retention",
}

// pureFiles are the files that decide in a package that is not pure as a whole.
var pureFiles = []string{
	"cluster/internal/repair/decide.go", "cluster/internal/repair/pace.go",
	"cluster/internal/repair/readiness.go", "cluster/internal/repair/watch.go",
}

var worldly = []string{"os", "os/exec", "os/signal", "syscall",
	"io/ioutil", "math/rand", "crypto/rand"}

var clock = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer",
	"NewTicker"}

const intoLoop = ": the simulator could not run this code; take the clock, the file system or " +
	"the random source as an argument, or move it to loop.go"

// loopRule keeps goroutines, clocks, I/O and global randomness out of the pure packages, except for
// files called loop.go, and out of the simulator.
func loopRule(t *tree) []string {
	var out []string
	for _, f := range t.product() {
		sim := f.in("internal/sim")
		decides := f.in(pure...) || slices.Contains(pureFiles, f.path)
		if !sim && (!decides || f.in("logmanager/boltlog", "internal/member/apply") ||
			path.Base(f.path) == "loop.go") {
			continue
		}
		for _, s := range f.ast.Imports {
			p, _ := strconv.Unquote(s.Path.Value)
			// The simulator's command line and its replay files are outside the simulated world.
			if slices.Contains(worldly, p) && (!sim || p != "os") {
				out = append(out, f.at(s)+": package "+p+intoLoop)
			}
		}
		f.uses("time", func(sel *ast.SelectorExpr) {
			if slices.Contains(clock, sel.Sel.Name) {
				out = append(out, f.at(sel)+": time."+sel.Sel.Name+intoLoop)
			}
		})
		f.uses("math/rand/v2", func(sel *ast.SelectorExpr) {
			if globalChance(sel.Sel.Name) {
				out = append(out, f.at(sel)+": global randomness, rand."+sel.Sel.Name+intoLoop)
			}
		})
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if what := concurrent(n); what != "" {
				out = append(out, f.at(n)+": "+what+intoLoop)
			}
			return true
		})
	}
	return out
}

// globalChance reports whether the function of math/rand/v2 draws from the global source.
func globalChance(name string) bool {
	switch name {
	case "New", "NewPCG", "NewChaCha8", "NewZipf", "Rand", "Source", "PCG", "ChaCha8", "Zipf":
		return false
	}
	return true
}

// concurrent names the syntax of goroutines and channels that n is.
func concurrent(n ast.Node) string {
	switch n := n.(type) {
	case *ast.GoStmt:
		return "a go statement"
	case *ast.ChanType:
		return "a channel"
	case *ast.SendStmt:
		return "a send to a channel"
	case *ast.SelectStmt:
		return "a select"
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			return "a receive from a channel"
		}
	}
	return ""
}

func TestLoopRule(t *testing.T) {
	body := func(s string) string { return "package x\nfunc f() {\n" + s + "\n}\n" }
	uses := func(p, s string) string {
		return "package x\nimport \"" + p + "\"\nvar _ = " + s + "\n"
	}
	enforce(t, loopRule,
		files{
			"logmanager/loop.go":   body("go f()\nselect {}"),
			"logmanager/a_test.go": uses("os", "os.Args"),
			"internal/core/a.go":   uses("time", "time.Second"),
			"transport/a.go":       body("go f()"),
			"snapshot/a.go":        uses("sync", "sync.Mutex{}"),
			"internal/sim/a.go":    uses("math/rand/v2", "rand.New(nil)"),
			"node/a.go":            body("go f()"),
		},
		files{"internal/core/a.go": body("go f()")},
		files{"ballotbox/a.go": body("select {}")},
		files{"fsm/a.go": "package x\nvar c chan int\n"},
		files{"fsm/a.go": body("<-c")},
		files{"fsm/a.go": body("c <- 1")},
		files{"replicator/a.go": uses("time", "time.Now()")},
		files{"replicator/a.go": uses("time", "time.NewTimer(0)")},
		files{"logmanager/segment.go": uses("os", "os.Args")},
		files{"snapshot/myloop.go": uses("os/exec", "exec.Command")},
		files{"internal/core/a.go": uses("math/rand/v2", "rand.IntN(2)")},
		files{"internal/sim/a.go": body("go f()")},
		files{"internal/sim/a.go": uses("time", "time.Now()")},
	)
}
