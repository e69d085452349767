package scan

import (
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	wideAtSign = "＠"
	// The last is the first byte of wideAtSign.
	escapeStarts = "\\%&\x1b\xef"
)

var (
	unescaped   = except(escapeStarts)
	colourCodes = oneOf(digits + ";")
)

// shifts has the position after each escape, in the plain text and in the original.
type shifts []shift

type shift struct{ plain, original int }

func (s shifts) original(plain int) int {
	n := sort.Search(len(s), func(i int) bool { return s[i].plain > plain })
	if n == 0 {
		return plain
	}
	return s[n-1].original + plain - s[n-1].plain
}

// unescape decodes JSON and URL escapes and other spellings of @, so that matchers need to know only one spelling.
// A terminal colour becomes a line break.
func unescape(text string) (string, shifts) {
	var plain strings.Builder
	var moved shifts
	copied := 0
	for i := firstEscape(text); i < len(text); i = unescaped.skip(text, i) {
		r, end, ok := decodeEscape(text, i)
		if ok {
			if copied == 0 {
				plain.Grow(len(text))
			}
			plain.WriteString(text[copied:i])
			plain.WriteRune(r)
			moved, copied = append(moved, shift{plain.Len(), end}), end
		}
		i = end
	}
	if copied == 0 {
		return text, nil
	}
	plain.WriteString(text[copied:])
	return plain.String(), moved
}

// firstEscape returns the length of a text without one. In all but short texts, several vectorised searches beat one loop.
func firstEscape(text string) int {
	const short = 48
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

// decodeEscape returns an end after i even if there is no escape.
func decodeEscape(text string, i int) (r rune, end int, ok bool) {
	switch r, end = rune(text[i]), i+1; {
	case r == '\\':
		r, end, ok = decodeBackslash(text, backslash.skip(text, i))
	case r == '%':
		r, end, ok = decodePercent(text, i)
	case strings.HasPrefix(text[i:], wideAtSign):
		r, end = '＠', i+len(wideAtSign)
	}
	switch {
	case r == '＠':
		return '@', end, true
	case r == '&' && at(text, end) == '#':
		for _, entity := range [...]string{"#64;", "#064;", "#x40;", "#X40;", "#x0040;"} {
			if strings.HasPrefix(text[end:], entity) {
				return '@', end + len(entity), true
			}
		}
	case r == '\x1b' && at(text, end) == '[':
		if last := colourCodes.skip(text, end+1); at(text, last) == 'm' {
			return '\n', last + 1, true
		}
	}
	return r, end, ok
}

// decodeBackslash reads what follows a run of backslashes. Their number depends on how often the text was quoted.
func decodeBackslash(text string, i int) (r rune, end int, ok bool) {
	if n := strings.IndexByte("nrtbf/", at(text, i)); n >= 0 {
		return rune("\n\r\t\b\f/"[n]), i + 1, true
	}
	if code, isHex := hexAt(text, i+1, 4); isHex && text[i] == 'u' {
		return code, i + 5, true
	}
	return 0, i, false
}

// decodePercent reads one character that was URL-encoded once or twice.
func decodePercent(text string, i int) (r rune, end int, ok bool) {
	encoded := make([]byte, 0, utf8.UTFMax)
	for end = i; at(text, end) == '%' && !utf8.FullRune(encoded); end += 3 {
		code, isHex := hexAt(text, end+1, 2)
		if !isHex {
			break
		}
		if inner, isHex := hexAt(text, end+3, 2); code == '%' && isHex && !alnum[inner] {
			code, end = inner, end+2
		}
		encoded = append(encoded, byte(code))
	}
	// Encoders leave letters and digits as they are, so the 41 in "%4111" belongs to a number.
	if r, _ = utf8.DecodeRune(encoded); r == utf8.RuneError || alnum[encoded[0]] {
		return 0, i + 1, false
	}
	return r, end, true
}

func hexAt(text string, i, length int) (rune, bool) {
	if i+length > len(text) || hexDigit.skip(text[:i+length], i) != i+length {
		return 0, false
	}
	code, err := strconv.ParseUint(text[i:i+length], 16, 16)
	return rune(code), err == nil
}
