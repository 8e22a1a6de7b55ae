package tidy

import (
	"flag"
	"fmt"
	"html"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "draw docs/internals/architecture.svg anew")

const (
	pictureText = "docs/internals/architecture.txt"
	pictureFile = "docs/internals/architecture.svg"
)

// draw makes an SVG of rows of boxes. Arrows between two rows show what passes between them.
func draw(text string) string {
	const width, left, boxHeight, gap, between = 1100, 220, 70, 12, 46
	var b strings.Builder
	y := gap
	for _, l := range strings.Split(text, "\n") {
		parts := strings.Split(l, "|")
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		switch {
		case l == "" || l[0] == '#':
			continue
		case l[0] == '~':
			x := left + (width-left)/3
			arrow(&b, x, y-gap+6, y+between-gap-8)
			words(&b, x+10, y+between/2-gap+5, "note", []string{strings.TrimSpace(parts[0][1:])})
			x = left + (width-left)*2/3
			arrow(&b, x, y+between-gap-8, y-gap+6)
			words(&b, x+10, y+between/2-gap+5, "note", []string{parts[1]})
			y += between - gap
			continue
		}
		words(&b, gap, y+24, "row", wrap(parts[0], 27))
		columns := len(parts) - 1
		start := func(column int) int { return left + column*(width-left)/columns }
		for i, p := range parts[1:] {
			if p == "" {
				continue // the box before it has this column, too
			}
			end := i + 1
			for end < columns && parts[1+end] == "" {
				end++
			}
			x, boxWidth := start(i), start(end)-gap-start(i)
			fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%d" height="%d" rx="6"/>`+"\n", x, y, boxWidth,
				boxHeight)
			name, does, _ := strings.Cut(p, ":")
			words(&b, x+10, y+24, "name", []string{name})
			words(&b, x+10, y+44, "does", wrap(strings.TrimSpace(does), boxWidth/8))
		}
		y += boxHeight + gap
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif">
<style>
svg{background:#fff} rect{fill:#eef4fb;stroke:#5b7fa6} text{fill:#1c2733}
.name{font-weight:bold;font-size:15px} .does{font-size:13px} .row{font-size:14px;fill:#41566b}
.note{font-size:13px;font-style:italic;fill:#41566b} path{stroke:#41566b;fill:none;marker-end:url(#a)}
</style>
<defs><marker id="a" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" markerHeight="8" orient="auto">
<polygon points="0,0 8,4 0,8" fill="#41566b"/></marker></defs>
%s</svg>
`, width, y, b.String())
}

func arrow(b *strings.Builder, x, from, to int) {
	fmt.Fprintf(b, `<path d="M%d %dV%d"/>`+"\n", x, from, to)
}

func words(b *strings.Builder, x, y int, class string, lines []string) {
	for i, l := range lines {
		fmt.Fprintf(b, `<text class="%s" x="%d" y="%d">%s</text>`+"\n", class, x, y+17*i,
			html.EscapeString(l))
	}
}

// wrap breaks s into lines of at most that many characters, if its words allow it.
func wrap(s string, most int) (lines []string) {
	line := ""
	for _, w := range strings.Fields(s) {
		if line != "" && len(line)+1+len(w) > most {
			lines, line = append(lines, line), ""
		}
		line = strings.TrimSpace(line + " " + w)
	}
	return append(lines, line)
}

// The picture must match its text.
func TestPicture(t *testing.T) {
	text, err := os.ReadFile("../../" + pictureText)
	if err != nil {
		t.Fatal(err)
	}
	want := draw(string(text))
	if *update {
		if err := os.WriteFile("../../"+pictureFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile("../../" + pictureFile); err != nil || string(got) != want {
		t.Errorf("%s is not what %s says: go -C test test ./tidy -run Picture -update", pictureFile,
			pictureText)
	}
}
