package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// Output is where a command prints.
type Output struct {
	// Out receives the result.
	Out io.Writer
	// Messages receives warnings, progress and errors.
	Messages io.Writer
	// Interactive is true if progress and error messages go to a terminal.
	Interactive bool
	JSON        bool
}

// Print writes v as JSON if --json is set, and otherwise writes the given text.
func (o *Output) Print(v any, text string) error {
	if o.JSON {
		var b strings.Builder
		e := json.NewEncoder(&b)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		if err := e.Encode(v); err != nil {
			return err
		}
		text = strings.TrimSuffix(b.String(), "\n")
	}
	_, err := fmt.Fprintln(o.Out, Printable(text))
	return err
}

// plan is the JSON of a command that did nothing, because it was called without --yes.
type plan struct {
	Changed bool   `json:"changed"`
	Would   string `json:"would"`
}

// Planned prints what a command would do with --yes. The argument continues the words "This would".
func (o *Output) Planned(would string) error {
	return o.Print(plan{Would: would}, "This would "+would+
		".\nNothing was changed. To do it, repeat the command with --yes.")
}
