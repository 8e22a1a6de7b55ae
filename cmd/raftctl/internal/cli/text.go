package cli

import (
	"fmt"
	"strings"
)

// CountGroups returns a text such as "1 group" or "2 groups".
func CountGroups(n int) string {
	if n == 1 {
		return "1 group"
	}
	return fmt.Sprintf("%d groups", n)
}

// OfCluster returns " of cluster NAME", or "" if the name is empty.
func OfCluster(name string) string {
	if name == "" {
		return ""
	}
	return " of cluster " + name
}

// WriteFirst writes the first items of a list, one per line, and then the number of items that it has omitted.
func WriteFirst[T any](b *strings.Builder, list []T, line func(T) string) {
	const most = 20
	for _, item := range list[:min(len(list), most)] {
		fmt.Fprintln(b, line(item))
	}
	if len(list) > most {
		fmt.Fprintf(b, "and %d more; --json lists all\n", len(list)-most)
	}
	if len(list) > 0 {
		b.WriteByte('\n')
	}
}
