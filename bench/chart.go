package main

import (
	"fmt"
	"html"
	"math"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/workload"
)

// chart draws an SVG. Its colors follow the reader's preference for light or dark pages.
type chart struct {
	width, height int
	b             strings.Builder
}

const chartStyle = `<style>
.page{fill:#fff} text{fill:#1f2328;font:13px sans-serif} .title{font-weight:bold;font-size:15px}
.mid{text-anchor:middle} .end{text-anchor:end} .small{font-size:11px}
.grid{stroke:#d1d9e0} .line{fill:none;stroke-width:1.5}
.c0{fill:#0969da;stroke:#0969da} .c1{fill:#bc4c00;stroke:#bc4c00} .c2{fill:#8250df;stroke:#8250df}
.c3{fill:#1a7f37;stroke:#1a7f37} .c4{fill:#818b98;stroke:#818b98} .line{fill:none}
@media (prefers-color-scheme:dark){
.page{fill:#0d1117} text{fill:#f0f6fc} .grid{stroke:#3d444d}
.c0{fill:#4493f8;stroke:#4493f8} .c1{fill:#f0883e;stroke:#f0883e} .c2{fill:#ab7df8;stroke:#ab7df8}
.c3{fill:#3fb950;stroke:#3fb950} .c4{fill:#9198a1;stroke:#9198a1} .line{fill:none}}
</style>
`

const chartColors = 5

func (c *chart) String() string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d">`+"\n%s"+
		`<rect class="page" width="%d" height="%d"/>`+"\n%s</svg>\n",
		c.width, c.height, chartStyle, c.width, c.height, c.b.String())
}

func (c *chart) text(x, y float64, class, text string) {
	fmt.Fprintf(&c.b, `<text class="%s" x="%.1f" y="%.1f">%s</text>`+"\n", class, x, y,
		html.EscapeString(text))
}

func (c *chart) bar(x, y, width, height float64, color int, hint string) {
	fmt.Fprintf(&c.b, `<rect class="c%d" x="%.1f" y="%.1f" width="%.1f" height="%.1f">`+
		"<title>%s</title></rect>\n", color%chartColors, x, y, width, height, html.EscapeString(hint))
}

func (c *chart) rule(y, from float64, label string) {
	fmt.Fprintf(&c.b, `<path class="grid" d="M%.1f %.1fH%d"/>`+"\n", from, y, c.width-chartMargin)
	c.text(from-8, y+4, "end", label)
}

// legend names the colors.
func (c *chart) legend(x, y float64, names []string) {
	for i, name := range names {
		c.bar(x, y-10, 12, 12, i, name)
		c.text(x+18, y, "", name)
		x += 40 + 8*float64(len(name))
	}
}

const (
	chartMargin = 20
	chartLeft   = 75
	chartHead   = 70 // the height of the title and the legend
	plotHeight  = 260
)

// series is the data of one panel in a latency chart.
type series struct {
	name  string
	slots []workload.Slot
}

// drawLatencies draws the longest and the median latency over time. All panels have the same logarithmic scale.
func drawLatencies(title string, all []series) string {
	c := &chart{width: 960, height: chartHead + len(all)*(plotHeight+60)}
	c.text(chartMargin, 24, "title", title)
	c.legend(chartMargin, 48, []string{"median", "longest"})
	low, high, last := math.Inf(1), math.Inf(-1), 1.0
	for _, s := range all {
		for _, one := range s.slots {
			low, high = min(low, math.Log10(one.P50)), max(high, math.Log10(one.Max))
			last = max(last, one.Seconds)
		}
	}
	low, high = math.Floor(low), math.Ceil(high)
	for i, s := range all {
		base := float64(chartHead + i*(plotHeight+60) + plotHeight + 20)
		y := func(micros float64) float64 {
			return base - (math.Log10(micros)-low)/(high-low)*plotHeight
		}
		x := func(seconds float64) float64 {
			return chartLeft + seconds/last*float64(c.width-chartLeft-chartMargin)
		}
		c.text(chartLeft, base-plotHeight-8, "", s.name)
		for p := low; p <= high; p++ {
			c.rule(y(math.Pow(10, p)), chartLeft, fmt.Sprintf("%g ms", math.Pow(10, p-3)))
		}
		for at := 0.0; at <= last; at += max(math.Round(last/6), 1) {
			c.text(x(at), base+18, "mid", fmt.Sprintf("%.0f s", at))
		}
		c.line(s.slots, 1, func(s workload.Slot) (float64, float64) { return x(s.Seconds), y(s.Max) })
		c.line(s.slots, 0, func(s workload.Slot) (float64, float64) { return x(s.Seconds), y(s.P50) })
	}
	return c.String()
}

func (c *chart) line(slots []workload.Slot, color int, at func(workload.Slot) (x, y float64)) {
	fmt.Fprintf(&c.b, `<polyline class="c%d line" points="`, color)
	for _, s := range slots {
		x, y := at(s)
		fmt.Fprintf(&c.b, "%.1f,%.1f ", x, y)
	}
	c.b.WriteString("\"/>\n")
}
