package dump

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// escapedMark is the prefix that [Quote] adds to text that is not valid UTF-8. It signals that the rest of the string
// uses Go's escapes, such as \xff.
const escapedMark = "\ufffd"

var jsonEscapes = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

// Quote returns text as a JSON string that is safe to show on a terminal. Different texts give different strings, even
// if they are not UTF-8, so no two keys of a map collide.
func Quote(text string) string {
	if !utf8.ValidString(text) || strings.HasPrefix(text, escapedMark) {
		quoted := strconv.Quote(text)
		text = escapedMark + quoted[1:len(quoted)-1]
	}
	return `"` + escapeUnprintable(jsonEscapes.Replace(text)) + `"`
}

// escapeUnprintable replaces control characters, and others that can't be seen, by JSON's escapes.
func escapeUnprintable(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
