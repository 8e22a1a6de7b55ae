package address

import (
	"fmt"
	"regexp"
	"strings"
)

// Named is one item of a list: id=address.
type Named struct{ ID, Addr string }

// comment matches from a # to the end of a line. As in a shell, a # inside a word begins no comment.
var comment = regexp.MustCompile(`(^|\s)#.*`)

// Split parses id=address items, separated by commas or line breaks. It ignores surrounding spaces, a byte order mark,
// empty lines, comments, and a comma at the end of a line. Any other empty item is an error, because it may come from an
// unset shell variable, as in "$A,$B,$C".
func Split(list string) (all []Named, err error) {
	isBreak := func(r rune) bool { return r == '\n' || r == '\r' }
	for line := range strings.FieldsFuncSeq(strings.TrimPrefix(list, "\ufeff"), isBreak) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		if line == "" {
			continue
		}
		for item := range strings.SplitSeq(strings.TrimSuffix(line, ","), ",") {
			id, addr, ok := strings.Cut(item, "=")
			if !ok {
				return nil, fmt.Errorf("%q is not id=host:port", item)
			}
			if strings.Contains(addr, "=") && strings.Count(addr, ":") > 1 {
				return nil, fmt.Errorf("%q is not id=host:port: separate peers with commas", item)
			}
			all = append(all, Named{strings.TrimSpace(id), strings.TrimSpace(addr)})
		}
	}
	return all, nil
}
