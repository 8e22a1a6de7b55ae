package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// peerCells are the loads with which -peers measures all libraries.
const peerCells = "128x1,128x4,128x64,128x1024,a128x1024,o128x1024,16384x1,16384x64,r1,r64,f128x64,fr64"

// tlsCells are the peerCells that are also measured with TLS.
var tlsCells = []workload.Cell{
	workload.Writes(128, 1), workload.Writes(128, 1024), workload.Writes(16<<10, 64), workload.Reads(1),
}

// peerSystems are the systems that -peers compares. The first is this library, and throughput is shown relative to the
// last.
var peerSystems = []string{
	systems.NameJraft, systems.NameTCP, systems.NameHashicorp, systems.NameEtcd, systems.NameDragonboat,
	systems.NameTLS, systems.NameTCPTLS, systems.NameIdeal,
}

// modules has the Go modules of each other library, whose versions the report names.
var modules = map[string][]string{
	systems.NameHashicorp:  {"github.com/hashicorp/raft", "github.com/hashicorp/raft-wal"},
	systems.NameEtcd:       {"go.etcd.io/raft/v3", "go.etcd.io/etcd/server/v3"},
	systems.NameDragonboat: {"github.com/lni/dragonboat/v4"},
}

// circumstances say when, where and how something was measured.
type circumstances struct {
	command string
	machine string
	more    string // extra lines for the report
	// idle is the fraction of CPU time that was idle. It is sampled before and after the benchmark, and the lower value
	// is kept.
	idle float64
}

const quiet = 0.9

func (c circumstances) String() string {
	text := fmt.Sprintf("Measured %s with `%s` in `bench`: %s.", time.Now().Format(time.DateOnly),
		c.command, c.machine)
	if c.idle < quiet {
		text += fmt.Sprintf(" **Busy machine:** other work used %.0f %% of the processors, so these "+
			"figures are preliminary.", 100*(1-c.idle))
	}
	return text + "\n" + c.more
}

// report writes what -peers, -servers or -timeline has measured.
func report(o options, out io.Writer, all []measurement, c circumstances) (err error) {
	c.idle = min(c.idle, idleShare())
	var s section
	if o.peers {
		s = compare(o, all, c)
	} else if o.servers {
		s = compareServers(o, all, c)
	} else if s, err = latencies(o.before, all, c); err != nil {
		return err
	}
	return s.show(o, out)
}

// section is a generated part of one of the resultPages, and its picture if it has one.
type section struct {
	name, text, picture string
	// details is printed after the text, but is not written into the manual.
	details string
}

// show prints the section to out. With the -write flag, it also updates the section in the Markdown documentation.
func (s section) show(o options, out io.Writer) error {
	if _, err := io.WriteString(out, s.text+s.details); err != nil || o.write == "" {
		return err
	}
	return s.write(o.write)
}

// resultPages are the pages that have generated sections, as paths from the directory docs.
var resultPages = []string{"PERFORMANCE.md", "../bench/RESULTS.md"}

// write replaces the text between the markers <!-- name --> and <!-- /name --> in the first of the resultPages that has
// them. The section's chart goes into the directory images beside that page.
func (s section) write(docs string) error {
	begin, end := "<!-- "+s.name+" -->\n", "<!-- /"+s.name+" -->"
	for _, page := range resultPages {
		file := filepath.Join(docs, page)
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		before, rest, opened := strings.Cut(string(text), begin)
		_, after, closed := strings.Cut(rest, end)
		if !opened || !closed {
			continue
		}
		if err := s.writePicture(filepath.Join(filepath.Dir(file), "images")); err != nil {
			return err
		}
		return os.WriteFile(file, []byte(before+begin+s.text+end+after), 0o644)
	}
	return fmt.Errorf("none of %q in %s has the lines %q and %q to write between", resultPages, docs, begin, end)
}

// writePicture writes the section's chart, if it has one, into dir.
func (s section) writePicture(dir string) error {
	if s.picture == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, s.name+".svg"), []byte(s.picture), 0o644)
}

// comparison has the measurements for the -peers report, which compares this library with other Raft libraries.
type comparison struct {
	all     []measurement
	cells   []workload.Cell
	systems []string
}

func compare(o options, all []measurement, c circumstances) section {
	p := comparison{all, o.cells, slices.DeleteFunc(slices.Clone(o.systems), func(s string) bool {
		// The TLS variants and the -baseline build get no column of their own. They appear only in the table of ratios.
		return systems.UsesTLS(s) || s == systems.NameBaseline || s == systems.NameBaselineTCP
	})}
	name := "peers"
	if len(o.dirs) == members {
		name = "volumes"
	}
	return section{name: name, text: c.String() + versions(p.systems) + p.summary(systems.NameTCP, p.bestPeer, "the best peer"),
		details: p.details()}
}

// summary is the table that the manual has. Its last column divides two of the medians in its row: that of the system
// ours, and that of the rival in that cell.
func (p comparison) summary(ours string, rival func(workload.Cell) string, rivalLabel string) string {
	text := "\nOperations per second, and in parentheses their p99 in ms:\n\n" +
		testbed.TableHeader(slices.Concat([]string{"bytes x clients"}, p.systems, []string{ours + " to " + rivalLabel})...)
	for _, one := range p.cells {
		row := []string{one.Label()}
		for _, system := range p.systems {
			var figures string
			if systems.Supports(system, one) {
				figures = fmt.Sprintf("%s (%.1f)", thousands(p.median(one, system, opsPerSecond)), p.median(one, system, p99)/1000)
			}
			row = append(row, figures)
		}
		var ratio string
		if mine, theirs := p.median(one, ours, opsPerSecond), p.median(one, rival(one), opsPerSecond); mine > 0 && theirs > 0 {
			ratio = fmt.Sprintf("%.2f", math.Round(mine)/math.Round(theirs))
		}
		text += testbed.TableRow(append(row, ratio)...)
	}
	return text
}

func (p comparison) details() string {
	return p.table("Operations per second, and the share of `ideal`", func(one workload.Cell, system string) string {
		text := thousands(p.median(one, system, opsPerSecond))
		if r := p.ratio(one, system, systems.NameIdeal, opsPerSecond); r != 0 && system != systems.NameIdeal {
			text += fmt.Sprintf(" (%.2f)", r)
		}
		return text
	}) +
		p.leads() +
		p.latencies() +
		p.table("CPU time of all members per operation, in us, and how much of the machine's "+
			"they used", func(one workload.Cell, system string) string {
			return fmt.Sprintf("%.0f, %.0f %%", p.median(one, system, cpu), 100*p.busy(one, system))
		}) +
		p.table("Context switches of all members per operation", func(one workload.Cell, system string) string {
			return fmt.Sprintf("%.2f", p.median(one, system, switches))
		}) +
		p.syncs() +
		p.table("Heap of all members at the end, garbage included, in MB",
			func(one workload.Cell, system string) string {
				return fmt.Sprintf("%.0f", p.median(one, system, heap)/1e6)
			}) +
		p.bounds() + p.losses()
}

func (p comparison) latencies() string {
	return p.table("Latency, median and p99, in ms", func(one workload.Cell, system string) string {
		return fmt.Sprintf("%.2f, %.1f", p.median(one, system, p50)/1000, p.median(one, system, p99)/1000)
	})
}

func (p comparison) syncs() string {
	return p.table("Syncs of all members per operation", func(one workload.Cell, system string) string {
		return fmt.Sprintf("%.3f", p.median(one, system, syncs))
	})
}

func opsPerSecond(m measurement) float64 { return m.OpsPerSecond }
func p50(m measurement) float64          { return m.P50 }
func p99(m measurement) float64          { return m.P99 }
func cpu(m measurement) float64          { return m.CPUMillisPerOp * 1000 }
func switches(m measurement) float64     { return m.SwitchesPerOp }
func syncs(m measurement) float64        { return m.SyncsPerOp }
func heap(m measurement) float64         { return float64(m.HeapBytes) }

func (p comparison) median(c workload.Cell, system string, f func(measurement) float64) float64 {
	return median(key{c, system}.in(p.all), f)
}

// ratio divides one system's value of the metric f by the other system's value in each round, and returns the median of
// those ratios.
func (p comparison) ratio(c workload.Cell, system, other string, f func(measurement) float64) float64 {
	return ratios(key{c, system}.in(p.all), key{c, other}.in(p.all),
		func(mine, theirs measurement) float64 { return f(mine) / f(theirs) })
}

func (p comparison) table(title string, value func(workload.Cell, string) string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s:\n\n| bytes x clients | %s |\n|---%s|\n", title,
		strings.Join(p.systems, " | "), strings.Repeat("|---", len(p.systems)))
	for _, one := range p.cells {
		fmt.Fprintf(&b, "| %s |", one.Label())
		for _, system := range p.systems {
			if systems.Supports(system, one) {
				b.WriteString(" " + value(one, system))
			}
			b.WriteString(" |")
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// thousands writes 12345 as 12,345.
func thousands(v float64) string {
	text := fmt.Sprintf("%.0f", v)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
