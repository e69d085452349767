package scan

import (
	"strings"
	"unicode/utf8"
)

// names matches field names, ignoring case. In each glob, * stands for any text.
type names struct {
	// Each glob in lower case, split at its stars.
	globs [][]string
	// The letters of each glob, which a matching name must have too.
	letters []uint32
	// The bytes that a matching name can have last, and before that. They rule out most names.
	endings [2]class
}

func newNames(globs []string) *names {
	const caseBit = 'a' - 'A'
	var n names
	for _, glob := range globs {
		n.globs = append(n.globs, strings.Split(strings.ToLower(glob), "*"))
		n.letters = append(n.letters, lettersOf(strings.ToLower(glob))&^notASCII)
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

// beforeSeparator returns the layout of a separator after a matching name. A quote, a blank or a terminal colour, which ends
// in m, can stand between them.
func (n *names) beforeSeparator() layout {
	var second class
	for b := range second {
		second[b] = !letter[b] || b == 'm' || n.endings[0][b] || n.endings[1][b] || n.endings[1][0]
	}
	return layout{-2: &second}
}

// mayEndAt rules out most keys before a separator without looking for their start.
func (n *names) mayEndAt(text string, separator int) bool {
	i := separator - 1
	if at(text, i) == '"' {
		i = backslash.skipBack(text, i) - 1
	}
	last, previous := at(text, i), at(text, i-1)
	return !letter[previous] || !alnum[last] || n.endings[0][last] && (n.endings[1][previous] || n.endings[1][0])
}

func (n *names) has(name string) bool {
	if name == "" || !n.endings[0][name[len(name)-1]] || !n.endings[1][at(name, len(name)-2)] {
		return false
	}
	own := lettersOf(name)
	for i, needed := range n.letters {
		if (needed&^own == 0 || own&notASCII != 0) && fitsGlob(strings.ToLower(name), n.globs[i]) {
			return true
		}
	}
	return false
}

// notASCII is the bit after those of the letters.
const notASCII = 1 << len(lowers)

var letterBits = func() (bits [256]uint32) {
	for i := range len(lowers) {
		bits[lowers[i]], bits[uppers[i]] = 1<<i, 1<<i
	}
	for b := utf8.RuneSelf; b < len(bits); b++ {
		bits[b] = notASCII
	}
	return bits
}()

func lettersOf(name string) (letters uint32) {
	for i := range len(name) {
		letters |= letterBits[name[i]]
	}
	return letters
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
