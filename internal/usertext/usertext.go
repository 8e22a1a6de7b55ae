// Package usertext undoes what editors, shells and environment files do to a text that a person has written.
package usertext

import (
	"strings"
	"unicode"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Trim removes invisible characters around a value, such as a Windows line ending.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool {
		return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b'
	})
}

// Clean is like [Trim], but also removes surrounding quotes, which "docker run --env-file" keeps.
func Clean(text string) string {
	text = Trim(text)
	for _, q := range [][2]string{{`"`, `"`}, {"'", "'"}, {"“", "”"}, {"‘", "’"}} {
		rest, opens := strings.CutPrefix(text, q[0])
		if inner, closes := strings.CutSuffix(rest, q[1]); opens && closes {
			return Trim(inner)
		}
	}
	return text
}

// OfFile returns the text of a file that may be in UTF-16, and may have byte order marks and other line endings.
func OfFile(content []byte) string {
	// The decoder replaces what it can't decode, and never fails.
	text, _, _ := transform.String(encoding.BOMOverride(transform.Nop), string(content))
	// Joined files have further byte order marks, and zero bytes if UTF-16 text was appended to an ASCII file.
	return strings.NewReplacer("\ufeff", "", "\x00", "", "\r\n", "\n", "\r", "\n").Replace(text)
}
