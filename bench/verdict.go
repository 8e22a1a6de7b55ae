package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// busy returns how much of the machine's processors the members and clients used.
func (p comparison) busy(c workload.Cell, system string) float64 {
	return median(key{c, system}.in(p.all), func(m measurement) float64 {
		return (cpu(m) + clientCPU(m)) / 1e6 * m.OpsPerSecond / float64(runtime.NumCPU())
	})
}

// bestPeer returns the name of the competing library with the highest throughput under workload c.
func (p comparison) bestPeer(c workload.Cell) (best string) {
	for _, s := range p.systems {
		if modules[s] != nil && p.median(c, s, opsPerSecond) > p.median(c, best, opsPerSecond) {
			best = s
		}
	}
	return best
}

// leads returns a table of throughput ratios. It compares this library with its fastest competitor and with the
// -baseline build, and compares TLS with plain text.
func (p comparison) leads() string {
	var b strings.Builder
	b.WriteString("\nRatios of operations per second:\n\n| bytes x clients | best peer | " +
		"jraft to it | jraft-tcp to it | jraft to the baseline | jraft-tcp to the baseline | jraft, TLS to none | " +
		"jraft-tcp, TLS to none |\n" + strings.Repeat("|---", 8) + "|\n")
	for _, one := range p.cells {
		best := p.bestPeer(one)
		fmt.Fprintf(&b, "| %s | %s |", one.Label(), best)
		for _, pair := range [][2]string{
			{systems.NameJraft, best}, {systems.NameTCP, best}, {systems.NameJraft, systems.NameBaseline},
			{systems.NameTCP, systems.NameBaselineTCP}, {systems.NameTLS, systems.NameJraft}, {systems.NameTCPTLS, systems.NameTCP},
		} {
			if r := p.ratio(one, pair[0], pair[1], opsPerSecond); r != 0 {
				fmt.Fprintf(&b, " %.2f", r)
			}
			b.WriteString(" |")
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// bounds returns text that compares a single client's write latency with its lower bound: one disk sync plus one
// network round trip.
func (p comparison) bounds() string {
	var b strings.Builder
	limits := only(p.all, func(m measurement) bool { return m.Type == typeLimits })
	parts := median(limits, func(m measurement) float64 { return m.Free.Overwrite + m.IdleRoundTrip })
	for _, one := range p.cells {
		if one.Clients == 1 && one.Kind == workload.KindWrite {
			fmt.Fprintf(&b, "\nAt %s a write of `%s` takes %.0f us. One sync on the shared disk and one "+
				"round trip take %.0f us.\n", one.Label(), systems.NameJraft, p.median(one, systems.NameJraft, p50), parts)
		}
	}
	return b.String()
}

// tie is the relative difference below which two results count as equal. It covers every difference that rounds to 5 %
// or less.
const tie = 0.055

// losses lists the workloads for which another library did better than jraft.
func (p comparison) losses() string {
	var b strings.Builder
	for _, by := range []struct {
		what   string
		f      func(measurement) float64
		higher bool // a higher value is better
	}{
		{"more operations per second", opsPerSecond, true},
		{"a lower median latency", p50, false},
		{"a lower p99", p99, false},
		{"less CPU time per operation", cpu, false},
		{"a smaller heap", heap, false},
	} {
		for _, system := range p.systems {
			if modules[system] == nil {
				continue
			}
			var cells []string
			for _, one := range p.cells {
				r := p.ratio(one, system, systems.NameJraft, by.f)
				if r != 0 && ((by.higher && r >= 1+tie) || (!by.higher && r < 1-tie)) {
					cells = append(cells, fmt.Sprintf("%s (%.2f x)", one.Label(), r))
				}
			}
			if len(cells) > 0 {
				fmt.Fprintf(&b, "- `%s` has %s: %s.\n", system, by.what, strings.Join(cells, ", "))
			}
		}
	}
	if b.Len() == 0 {
		return fmt.Sprintf("\nIn this run no other library was better than `%s` in any cell.\n",
			systems.NameJraft)
	}
	return fmt.Sprintf("\nWhere `%s` loses:\n\n%s", systems.NameJraft, &b)
}

// versions names the modules of the other libraries.
func versions(systems []string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	var all []string
	for _, system := range systems {
		for _, m := range info.Deps {
			if slices.Contains(modules[system], m.Path) {
				all = append(all, m.Path+" "+m.Version)
			}
		}
	}
	if len(all) == 0 {
		return ""
	}
	return strings.Join(all, ", ") + ".\n"
}
