package scan

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// maxQuoteEscapes is the number of backslashes before a quote in JSON that was quoted three times.
const maxQuoteEscapes = 7

var (
	quotedName  = except("\"'\\\n")
	bareValue   = except(" \t\r\n\"&,;\\")
	bareLiteral = except(" \t\r\n\"\\,]}")
)

// names matches field names, ignoring case. In each glob, * stands for any text.
type names struct {
	// Each glob in lower case, split at its stars.
	globs [][]string
	// The bytes with which a matching name can end.
	endings class
}

func newNames(globs []string) *names {
	var n names
	for _, glob := range globs {
		n.globs = append(n.globs, strings.Split(strings.ToLower(glob), "*"))
		if last := at(glob, len(glob)-1); last == '*' || last >= utf8.RuneSelf {
			n.endings = *anyByte
		} else {
			const caseBit = 'a' - 'A'
			n.endings[last], n.endings[last^caseBit] = true, true
		}
	}
	return &n
}

func (n *names) has(name string) bool {
	if name == "" || !n.endings[name[len(name)-1]] {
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

// valueOf matches the values of these keys in JSON and in key=value text. With truncated, a value that is never closed
// reaches to the end of the text.
func valueOf(keys *names, truncated bool) matcher {
	find := func(text string, separator int) (start, end int, ok bool) {
		if !keys.has(keyBefore(text, separator)) {
			return 0, 0, false
		}
		start, end, ok = valueAfter(text, separator)
		return start, end, ok || truncated
	}
	return matcher{triggers: []trigger{{anyByte, "="}, {oneOf("\"' \t"), ":"}}, find: find, raw: true}
}

func isQuote(c byte) bool {
	return c == '"' || c == '\''
}

func keyBefore(text string, separator int) string {
	end := blank.skipBack(text, separator)
	if isQuote(at(text, end-1)) {
		end = backslash.skipBack(text, end-1)
		return text[quotedName.skipBack(text, end):end]
	}
	if text[separator] == ':' {
		return ""
	}
	start := nameByte.skipBack(text, end)
	if at(text, start-1) == '\\' {
		_, start, _ = decodeBackslash(text[:end], start)
	}
	return strings.TrimLeft(text[start:end], "-")
}

func valueAfter(text string, separator int) (start, end int, isClosed bool) {
	// Ruby writes "key"=>"value".
	if start = separator + 1; at(text, start) == '>' {
		start++
	}
	// In "key= other=1", the value is empty.
	if text[separator] == ':' || blank[at(text, separator-1)] {
		start = space.skip(text, start)
	}
	switch open := backslash.skip(text, start); {
	case isQuote(at(text, open)) && open-start <= maxQuoteEscapes:
		end, isClosed = closingQuote(text, open, open-start)
		return open + 1, end, isClosed
	case text[separator] == '=':
		return start, bareValueEnd(text, start), true
	case at(text, start) == '{' || at(text, start) == '[':
		end, isClosed = closingBracket(text, start)
		return start + 1, end, isClosed
	}
	end = bareLiteral.skip(text, start)
	if literal := text[start:end]; literal == "null" || literal == "true" || literal == "false" {
		return start, start, true
	}
	return start, end, true
}

// bareValueEnd lets a comma or semicolon end the value only before a space or another key, since a password can have one.
func bareValueEnd(text string, start int) int {
	for end := start; ; {
		switch end = bareValue.skip(text, end); at(text, end) {
		case ',', ';':
			if end+1 == len(text) || !bareValue[text[end+1]] || at(text, nameByte.skip(text, end+1)) == '=' {
				return end
			}
			end++
		case '\\':
			next := backslash.skip(text, end)
			if r, _, _ := decodeBackslash(text, next); at(text, next) == '"' || strings.ContainsRune("\n\r\t&", r) {
				return end
			}
			end = next
		default:
			return end
		}
	}
}

func closingBracket(text string, open int) (end int, ok bool) {
	depth := 0
	for i := open; i < len(text); i++ {
		switch text[i] {
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i, true
			}
		case '"':
			escapes := i - backslash.skipBack(text, i)
			if end, ok = closingQuote(text, i, escapes); !ok {
				return end, false
			}
			i = end + escapes
		}
	}
	return len(text), false
}
