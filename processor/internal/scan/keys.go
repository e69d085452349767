package scan

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// names matches field names, ignoring case. In each glob, * stands for any text.
type names struct {
	// Each glob in lower case, split at its stars.
	globs [][]string
	// The bytes that a matching name can have last, and before that. They rule out most names.
	endings [2]class
}

func newNames(globs []string) *names {
	const caseBit = 'a' - 'A'
	var n names
	for _, glob := range globs {
		n.globs = append(n.globs, strings.Split(strings.ToLower(glob), "*"))
		isOpen := false
		for i := range n.endings {
			c := at(glob, len(glob)-1-i)
			if isOpen = isOpen || c == '*' || c >= utf8.RuneSelf; isOpen {
				n.endings[i] = *anyByte
			} else {
				n.endings[i][c], n.endings[i][c^caseBit] = true, true
			}
		}
	}
	return &n
}

func (n *names) has(name string) bool {
	if name == "" || !n.endings[0][name[len(name)-1]] || !n.endings[1][at(name, len(name)-2)] {
		return false
	}
	name = strings.ToLower(name)
	return slices.ContainsFunc(n.globs, func(parts []string) bool { return fitsGlob(name, parts) })
}

func fitsGlob(name string, parts []string) bool {
	last := len(parts) - 1
	if last == 0 {
		return name == parts[0]
	}
	rest, ok := strings.CutPrefix(name, parts[0])
	for i := 1; ok && i < last; i++ {
		_, rest, ok = strings.Cut(rest, parts[i])
	}
	return ok && strings.HasSuffix(rest, parts[last])
}
