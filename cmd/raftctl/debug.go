package main

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/report"
	"github.com/jraft-go/jraft/internal/duration"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

const (
	// debugTime is the timeout for one file of a member, in addition to the duration of a CPU profile.
	debugTime = 15 * time.Second
	// debugWorkers is how many members are asked at once.
	debugWorkers = 32
	// maxDebugBytes limits one file. Go cuts a goroutine dump off at this size.
	maxDebugBytes = 64 << 20
	maxCPUTime    = 10 * time.Minute
)

const debugContents = `It has no password, key, command line or log, and nothing of the state. It omits the arguments of
functions, the labels of goroutines, your own labels of members, and every error or panic that may
quote your program; raftctl members shows those. It does have addresses, and the names of members,
groups, commands, functions and source files.`

func (t *tool) debugCommand() *cobra.Command {
	var cpu time.Duration
	c := &cobra.Command{Use: "debug FILE", Short: "Collect what a bug report needs in a new zip file",
		Long: `The file gets the verdict, and each member's status, metrics, goroutines and profiles. - is the
standard output. The command goes on if a member does not answer, and lists what is missing.

` + debugContents,
		Example: `  raftctl debug report.zip
  kubectl exec queue-0 -- raftctl debug - >report.zip`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(*cobra.Command, []string) error {
			if cpu < 0 || cpu > maxCPUTime {
				return fmt.Errorf("--cpu is %v, need a time from 0 to %v", cpu, maxCPUTime)
			}
			return nil
		},
		RunE: cli.Action(func(ctx context.Context, args []string) error { return t.debug(ctx, args[0], cpu) })}
	c.Flags().Var(duration.Flag(&cpu, 10*time.Second), "cpu", "the duration of the CPU profiles; 0 takes none")
	return c
}

func (t *tool) debug(ctx context.Context, file string, cpu time.Duration) (err error) {
	a := &debugArchive{}
	write := func(w io.Writer) error {
		defer t.ShowProgress(ctx, a.saved.Line("collected"))()
		return a.write(ctx, w, &t.Client, cpu)
	}
	subject := file
	switch {
	case file != cli.StandardStream:
		_, err = cli.NewFile(file, write)
	case cli.IsTerminal(t.Out):
		return cli.Failed(errors.New("the standard output is a terminal"), "redirect it, or name a file")
	default:
		err = write(t.Out)
		t.Out, subject = t.Messages, "The archive" // the standard output holds nothing but the archive
	}
	if err != nil {
		return err
	}
	text, missing := "", []string{}
	for _, g := range a.gaps {
		missing = append(missing, g.what+": "+g.cause.Error())
		text += "missing: " + missing[len(missing)-1] + "\n"
	}
	return t.Print(map[string]any{"file": file, "files": a.files, "missing": missing},
		fmt.Sprintf("%sdone. %s has %d files", text, subject, a.files))
}

// debugArchive writes the zip file of "raftctl debug". Its methods add and miss may be called concurrently.
type debugArchive struct {
	saved cli.Meter

	mu    sync.Mutex
	zip   *zip.Writer
	files int
	gaps  []debugGap
	// err is the first error from writing the archive.
	err error
}

// debugGap is something that could not be collected.
type debugGap struct {
	what  string
	cause error
}

// write collects everything into w. It fails only if it gets nothing, or can't write.
func (a *debugArchive) write(ctx context.Context, w io.Writer, c *remote.Client, cpu time.Duration) error {
	a.zip = zip.NewWriter(w)
	sources, unreached, silent := c.Endpoints(ctx)
	for _, id := range unreached {
		a.miss("everything of "+string(id), errors.New("no address that answers is known to be this member's: name its address"))
	}

	var workers sync.WaitGroup
	workers.Go(func() { a.addVerdict(ctx, c) })
	slots := make(chan struct{}, debugWorkers)
	for folder, source := range byFolder(sources) {
		slots <- struct{}{}
		workers.Go(func() {
			a.addMember(ctx, folder, source, cpu)
			<-slots
		})
	}
	workers.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if a.files == 0 {
		return cmp.Or(silent, errors.New("no member answers"))
	}
	slices.SortFunc(a.gaps, func(x, y debugGap) int { return cmp.Compare(x.what, y.what) })
	a.add("README.txt", a.readme())
	return cmp.Or(a.err, a.zip.Close())
}

func (a *debugArchive) readme() []byte {
	text := fmt.Appendf(nil, "Collected at %s by raftctl %s.\nOpen the profiles with go tool pprof.\n\n%s\n\n",
		time.Now().UTC().Format(time.RFC3339), version(), debugContents)
	for _, g := range a.gaps {
		why := g.cause.Error()
		// The text of a refusal can come from the program's own check of the password.
		if _, refused := errors.AsType[*cli.Failure](g.cause); refused {
			why = "the request has failed; raftctl has printed why"
		}
		text = fmt.Appendf(text, "missing: %s: %s\n", g.what, why)
	}
	return text
}

func (a *debugArchive) add(name string, data []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w, err := a.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = io.MultiWriter(w, &a.saved).Write(data)
	}
	a.files++
	a.err = cmp.Or(a.err, err)
}

func (a *debugArchive) miss(what string, cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.gaps = append(a.gaps, debugGap{what, cause})
}

// addVerdict adds the output of "raftctl members".
func (a *debugArchive) addVerdict(ctx context.Context, c *remote.Client) {
	examined, err := redacting(c).Examine(ctx)
	result := report.Of(examined)
	var encoded []byte
	if err == nil {
		encoded, err = json.MarshalIndent(result, "", "  ")
	}
	if err != nil {
		a.miss("the verdict", err)
		return
	}
	a.add("members.txt", []byte(cli.Printable(result.String())+"\n"))
	a.add("members.json", encoded)
}

// debugFile describes one file in a member's folder.
type debugFile struct {
	name, path string
	// parameters is nil if the file is fetched with GET.
	parameters url.Values
	redact     func([]byte) ([]byte, error)
}

// debugFiles lists the files of a member, in the order in which they are fetched.
func debugFiles(clustered bool, cpu time.Duration) []debugFile {
	files := []debugFile{
		// The goroutines come first, because a member that is deadlocked may be unable to send its status.
		{"goroutines.txt", "/debug/pprof/goroutine", url.Values{"debug": {"2"}}, redactGoroutines},
		{"status.json", "/status", nil, redactJSON},
		{"metrics.json", "/debug/metrics", url.Values{}, redactJSON},
	}
	if clustered {
		files = append(files, debugFile{"directory.json", "/directory/status", nil, redactJSON})
	}
	for _, name := range []string{"goroutine", "heap", "block", "mutex"} {
		files = append(files, debugFile{name + ".pprof", "/debug/pprof/" + name, url.Values{}, redactProfile})
	}
	if cpu > 0 {
		seconds := url.Values{"seconds": {fmt.Sprint(math.Ceil(cpu.Seconds()))}}
		files = append(files, debugFile{"cpu.pprof", "/debug/pprof/profile", seconds, redactProfile})
	}
	return files
}

// addMember adds the files of one member. If the goroutines can't be fetched, as from a member that denies
// access to them, it asks only for the status.
func (a *debugArchive) addMember(ctx context.Context, folder string, source remote.Endpoint, cpu time.Duration) {
	servesDebug := true
	for i, f := range debugFiles(source.Clustered, cpu) {
		if f.parameters != nil && !servesDebug {
			continue
		}
		data, err := fetchDebugFile(ctx, source.Client, f, cpu)
		if err == nil {
			data, err = f.redact(data)
		}
		switch {
		case err == nil:
			a.add(folder+"/"+f.name, data)
		case i > 0:
			a.miss(folder+"/"+f.name, err)
		default:
			if _, unanswered := errors.AsType[*url.Error](err); unanswered {
				a.miss("everything of "+folder, err)
				return
			}
			servesDebug = false
			a.miss("the goroutines, metrics and profiles of "+folder, err)
		}
	}
}

func fetchDebugFile(ctx context.Context, c *remote.Client, f debugFile, cpu time.Duration) ([]byte, error) {
	timeout := debugTime
	if f.parameters.Has("seconds") {
		timeout += cpu
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %v", timeout))
	defer cancel()
	deadline, _ := ctx.Deadline()
	body, err := openDebugFile(ctx, c.WithDeadline(deadline), f)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, maxDebugBytes))
}

func openDebugFile(ctx context.Context, c *remote.Client, f debugFile) (io.ReadCloser, error) {
	addr := c.Addrs()[0]
	if f.parameters == nil {
		return c.Get(ctx, addr, f.path)
	}
	response, _, err := c.ForGroup("", c.Addrs()).Send(ctx, addr, remote.Request{Path: f.path, Parameters: f.parameters})
	if err != nil {
		return nil, err
	}
	if refusal := remote.RefusalOf(addr, response); refusal != nil {
		return nil, refusal
	}
	return response.Body, nil
}

// unsafeInFolder matches what could make a member's ID an invalid or misleading name of a folder.
var unsafeInFolder = regexp.MustCompile(`^\.|[^\w.-]`)

// byFolder gives each source a folder of its own.
func byFolder(sources []remote.Endpoint) map[string]remote.Endpoint {
	folders := map[string]remote.Endpoint{}
	for _, s := range sources {
		folder := unsafeInFolder.ReplaceAllString(s.Name, "_")
		for folders[folder].Client != nil {
			folder += "_"
		}
		folders[folder] = s
	}
	return folders
}
