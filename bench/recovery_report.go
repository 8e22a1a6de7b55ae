package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// steps returns the measured steps in the order of the table's rows.
func (r *recoveryRun) steps() (steps []recoveryStep) {
	measured := slices.Concat(r.o.recovery.stages()...)
	for _, operation := range recoveryOperations {
		for _, load := range recoveryLoads {
			if step := (recoveryStep{operation, load}); slices.Contains(measured, step) {
				steps = append(steps, step)
			}
		}
	}
	return steps
}

// rounds returns the results of a step in a system.
func (r *recoveryRun) rounds(step recoveryStep, system string) []recoveryResult {
	return slices.DeleteFunc(slices.Clone(r.results), func(one recoveryResult) bool {
		return one.recoveryStep != step || one.System != system
	})
}

func medianOfRounds(rounds []recoveryResult, value func(recoveryResult) float64) float64 {
	var values []float64
	for _, one := range rounds {
		values = append(values, value(one))
	}
	return testbed.Median(values)
}

func wholeSeconds(r recoveryResult) float64 { return r.Seconds }

func firstSeconds(r recoveryResult) float64 { return r.FirstSeconds }

// firstLabels has the label of the extra row that shows an operation's FirstSeconds. In a catch-up, that time includes
// the leader's wait before it retries a member that was down, which may last for seconds.
var firstLabels = map[string]string{
	opCatchUp: "of that, until the first entries are applied",
	opReplace: "of that, until the state is restored",
}

func (r *recoveryRun) label(step recoveryStep) string {
	o := r.o.recovery
	entries, state := testbed.Thousands(int64(o.entries)), testbed.Thousands(o.stateBytes>>20)+" MiB"
	return map[string]string{
		opRestart:    "restart a follower on " + entries + " entries",
		opRestartAll: "restart all on " + entries + " entries",
		opCatchUp:    "catch up on " + testbed.Thousands(int64(o.behind)) + " entries",
		opSave:       "save " + state,
		opReplace:    "replace a member with " + state,
	}[step.Operation] + ", " + step.Load
}

// duration formats the time of an operation. For an operation on a snapshot, it adds the speed.
func (r *recoveryRun) duration(operation string, seconds float64) string {
	text := fmt.Sprintf("%.2f s", seconds)
	if operation == opSave || operation == opReplace {
		text += fmt.Sprintf(" (%.0f MB/s)", float64(r.o.recovery.stateBytes)/1e6/seconds)
	}
	return text
}

// cell formats the medians of the rounds of one step in one system.
func (r *recoveryRun) cell(rounds []recoveryResult) string {
	text := r.duration(rounds[0].Operation, medianOfRounds(rounds, wholeSeconds))
	if rounds[0].Load != loadBusy {
		return text
	}
	before := medianOfRounds(rounds, func(one recoveryResult) float64 { return one.Before.P99 })
	during := medianOfRounds(rounds, func(one recoveryResult) float64 { return one.During.P99 })
	return text + fmt.Sprintf("; p99 %.1f → %.1f ms", before/1000, during/1000)
}

// section returns the report. The manual has one table for the local disk and one for volumes, both without the baseline.
func (r *recoveryRun) section(where circumstances) section {
	var current, older []string
	for _, system := range r.o.systems {
		if system == systems.NameBaseline || system == systems.NameBaselineTCP {
			older = append(older, system)
		} else {
			current = append(current, system)
		}
	}
	s := section{name: "recovery", text: where.String() + "\n" + r.table(current) + r.notes(), details: r.ratios()}
	if len(r.o.dirs) == members {
		s.name = "recovery-volumes"
	}
	if len(older) > 0 {
		s.details = "\n" + r.table(older) + s.details
	}
	return s
}

func (r *recoveryRun) table(names []string) string {
	header := []string{"operation"}
	for _, system := range names {
		if system == systems.NameEtcd {
			system += ", with our adapter"
		}
		header = append(header, system)
	}
	text := testbed.TableHeader(header...)
	for _, step := range r.steps() {
		partLabel, hasPart := firstLabels[step.Operation]
		row, partRow := []string{r.label(step)}, []string{partLabel}
		for _, system := range names {
			rounds := r.rounds(step, system)
			if len(rounds) == 0 {
				row, partRow = append(row, "failed"), append(partRow, "")
				continue
			}
			row = append(row, r.cell(rounds))
			if hasPart {
				partRow = append(partRow, r.duration(step.Operation, medianOfRounds(rounds, firstSeconds)))
			}
		}
		text += testbed.TableRow(row...)
		if hasPart {
			text += testbed.TableRow(partRow...)
		}
	}
	return text
}

// notes explains the table, and lists the attempts that have failed.
func (r *recoveryRun) notes() string {
	var b strings.Builder
	if slices.Contains(r.o.recovery.loads, loadBusy) {
		cell := r.o.cells[0]
		fmt.Fprintf(&b, "\nA busy group gets %s writes of %d bytes a second. Their p99 is shown before and during the operation.\n",
			testbed.Thousands(int64(cell.Clients)), cell.Bytes)
	}
	if slices.Contains(r.o.systems, systems.NameEtcd) {
		b.WriteString("\netcd's raft has no storage or transport for snapshots. Our adapter writes a plain file, " +
			"sends it with `sendfile`, and computes no checksum.\n")
	}
	if len(r.failures) > 0 {
		fmt.Fprintf(&b, "\nThese attempts have failed. A measurement gets up to %d attempts, each in a new group.\n\n", tries)
		for _, failure := range r.failures {
			fmt.Fprintf(&b, "- %s\n", strings.ReplaceAll(failure, "\n", "; "))
		}
	}
	return b.String()
}

// ratios returns a table that compares the speed of the first system with that of each other one.
func (r *recoveryRun) ratios() string {
	ours, others := r.o.systems[0], r.o.systems[1:]
	if len(others) == 0 {
		return ""
	}
	text := "\nThe speed of " + ours + ", as a multiple of the speed of each other system:\n\n" +
		testbed.TableHeader(append([]string{"operation"}, others...)...)
	for _, step := range r.steps() {
		row := []string{r.label(step)}
		for _, other := range others {
			cell := ""
			if a, b := r.rounds(step, other), r.rounds(step, ours); len(a) > 0 && len(b) > 0 {
				cell = fmt.Sprintf("%.2f", medianOfRounds(a, wholeSeconds)/medianOfRounds(b, wholeSeconds))
			}
			row = append(row, cell)
		}
		text += testbed.TableRow(row...)
	}
	return text
}
