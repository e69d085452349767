package scan

import (
	"sort"
	"strings"
	"unicode/utf8"
)

const (
	wideAtSign = "＠"
	// The last is the first byte of wideAtSign.
	escapeStarts = "\\%&#^\x1b\xef"
	// An escape can itself be escaped, as in %2540 and \x5Cu0022. This limits how often.
	maxLayers = 3
	// Room for this many saves most texts the growth of their list.
	usualEscapes = 16
)

var (
	escapeStart = oneOf(escapeStarts)
	unescaped   = except(escapeStarts)
	colourCodes = oneOf(digits + ";")
)

// reading is a text in which escapes have been rewritten, so that matchers need to know only one spelling.
type reading struct {
	text string
	// No escape starts before this position.
	first int
	// For each rewriting, oldest first.
	layers []shifts
	// The notations of the escapes that were met, whether or not they were rewritten.
	seen notations
}

// shifts has the position after each rewritten escape, in the new text and in the old one.
type shifts []shift

// OTLP limits a text to 2 GB.
type shift struct{ to, from int32 }

// original returns the position in the text from which the reading was made.
func (r *reading) original(i int) int {
	for layer := len(r.layers) - 1; layer >= 0; layer-- {
		moved := r.layers[layer]
		n := sort.Search(len(moved), func(n int) bool { return int(moved[n].to) > i })
		if n > 0 {
			i += int(moved[n-1].from - moved[n-1].to)
		}
		// A position within a replacement that is longer than its escape stays within that escape.
		if n < len(moved) {
			i = min(i, int(moved[n].from))
		}
	}
	return i
}

// restore gives matches in the reading their positions in the original text.
func (r *reading) restore(found []match) []match {
	for i, m := range found {
		found[i].start, found[i].end = r.original(m.start), r.original(m.end)
	}
	return found
}

// spelling is what a reading has in place of an escape.
type spelling bool

const (
	// The character itself. A terminal colour becomes a line break, and a wide at sign an ordinary one.
	decoded spelling = false
	// What a minimal JSON encoder would write, so that an escaped quote still differs from the quotes around it.
	quoted spelling = true
)

// unescape decodes all that could be an escape.
func unescape(text string) string {
	r := reading{text: text}
	r.rewrite(unambiguous|ambiguous, decoded, 0)
	return r.text
}

// readings returns the text for the raw matchers, and the text for the others.
func readings(written reading, escapes notations) (raw, plain reading) {
	raw, plain = written, written
	// Most texts have only escapes that the raw matchers know, and are done after one pass.
	unusual := escapes &^ (minimalJSON | percent)
	if plain.rewrite(escapes, decoded, unusual); plain.seen&unusual == 0 {
		return raw, plain
	}

	raw.rewrite(unusual, quoted, 0)
	plain = raw
	plain.rewrite(escapes, decoded, 0)
	return raw, plain
}

// rewrite replaces the escapes of the wanted notations. It gives up when it meets one of the notations in stop.
func (r *reading) rewrite(wanted notations, to spelling, stop notations) {
	for range maxLayers {
		if mayHaveMore := r.rewriteLayer(wanted, to, stop); !mayHaveMore {
			return
		}
	}
}

func (r *reading) rewriteLayer(wanted notations, to spelling, stop notations) (mayHaveMore bool) {
	text, copied := r.text, 0
	var out strings.Builder
	var moved shifts

	for i, next := unescaped.skip(text, r.first), 0; i < len(text); i = unescaped.skip(text, next) {
		e := escapeAt(text, i)
		if r.seen, next = r.seen|e.notation, e.end; e.notation&stop != 0 {
			return false
		}
		isWanted := e.notation&wanted != 0
		if to == decoded && (isWanted || e.notation == 0) && e.simplify(text) {
			isWanted, next = true, e.end
		}
		if !isWanted {
			continue
		}

		if copied == 0 {
			out.Grow(len(text))
			moved = make(shifts, 0, usualEscapes)
		}
		out.WriteString(text[copied:i])
		e.writeTo(&out, to)
		moved, copied = append(moved, shift{int32(out.Len()), int32(next)}), next
		mayHaveMore = mayHaveMore || e.char < utf8.RuneSelf && escapeStart[e.char]

		// In \u0026#039;, the next layer has an entity. This one would read its #03 as HAProxy's.
		if e.char == '&' && at(text, next) == '#' {
			next++
		}
	}

	if copied > 0 {
		out.WriteString(text[copied:])
		r.text, r.layers = out.String(), append(r.layers, moved)
	}
	return mayHaveMore
}

// simplify turns a terminal colour into a line break, and a wide at sign into an ordinary one.
func (e *escape) simplify(text string) (isChanged bool) {
	switch {
	case e.char == '＠':
		e.char = '@'
	case e.char == '\x1b' && colourEnd(text, e.end) > e.end:
		e.char, e.end = '\n', colourEnd(text, e.end)
	default:
		return false
	}
	return true
}

// colourEnd returns the end of the [32m that follows an ESC at i, or else i.
func colourEnd(text string, i int) int {
	if at(text, i) == '[' {
		if last := colourCodes.skip(text, i+1); at(text, last) == 'm' {
			return last + 1
		}
	}
	return i
}

func (e *escape) writeTo(out *strings.Builder, to spelling) {
	if to == decoded {
		out.WriteRune(e.char)
		return
	}

	own, letters := e.backslashes, ""
	switch {
	// A quote has 1, 3 or 7 backslashes, because each further quoting also escapes the quote itself.
	case e.char == '"':
		own, letters = 2*own-1, `"`
	case e.char == '\\':
		own *= 2
	case e.char < ' ':
		letters = controlEscapes[e.char]
	default:
		own, letters = 0, string(e.char)
	}

	for range e.backslashesBefore + own {
		out.WriteByte('\\')
	}
	out.WriteString(letters)
}

// firstEscape returns the length of a text without one. In all but short texts, several vectorised searches beat one loop.
func firstEscape(text string) int {
	const short = 64
	if len(text) < short {
		return unescaped.skip(text, 0)
	}
	for n := range len(escapeStarts) {
		if i := strings.IndexByte(text, escapeStarts[n]); i >= 0 {
			text = text[:i]
		}
	}
	return len(text)
}
