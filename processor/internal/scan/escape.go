package scan

import (
	"fmt"
	"html"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// notations is a set of ways to escape a character.
type notations uint8

const (
	// What every JSON encoder escapes, as it spells that. The raw matchers read these themselves.
	minimalJSON notations = 1 << iota
	// URL encoding. The raw matchers leave it alone, because an encoded delimiter is a part of a value.
	percent
	// The other escapes that give a character's code after a backslash, such as nginx's \x22 and Gson's \u003d.
	backslashCode
	// Escapes that ordinary text can contain too, such as rsyslog's #012, the \a of CORP\admin, and HTML's &lt;.
	ambiguous

	unambiguous = minimalJSON | percent | backslashCode
)

// escape is one escaped character.
type escape struct {
	char rune
	// The position after it. Without an escape, it is the first position at which another can start.
	end int
	// 0 if there is no escape. An ESC or a wide at sign that stands for itself still has its char.
	notation notations
	// Each further quoting doubles a backslash, so an escape has 1, 2, 4 or more. Any before them belong to the text.
	backslashes, backslashesBefore int
}

// CEF, shells and quoted regular expressions put a backslash before these.
const punctuation = "=@.:-+"

var (
	escapeLetter = oneOf("nrtbf/uUxaev" + digits + punctuation)
	shortEscapes = [...]rune{'n': '\n', 'r': '\r', 't': '\t', 'b': '\b', 'f': '\f', '/': '/', 'a': '\a', 'e': '\x1b', 'v': '\v', '0': 0}
	entityName   = oneOf(alnums + "#")
	// HAProxy escapes these, control characters, and what is not ASCII.
	haproxyDelimiter = oneOf(`"#{|}`)

	// What follows the backslash of each control character in minimal JSON.
	controlEscapes = func() (all [' ']string) {
		for char := range all {
			all[char] = fmt.Sprintf("u%04x", char)
		}
		all['\n'], all['\r'], all['\t'] = "n", "r", "t"
		return all
	}()
)

// escapeAt reads the escape that starts at i. It is the only code that knows how programs spell a character.
func escapeAt(text string, i int) escape {
	var e escape
	switch text[i] {
	case '\\':
		return backslashEscape(text, i)
	case '%':
		e = percentEscape(text, i)
	case '#':
		e = hashEscape(text, i)
	case '&':
		e = entity(text, i)
	case '\x1b', wideAtSign[0]:
		char, width := utf8.DecodeRuneInString(text[i:])
		return escape{char: char, end: i + width}
	case '^':
		// The syslog daemons of BSD and BusyBox write a tab as ^I.
		if c := at(text, i+1); upper[c] || c == '[' {
			e = escape{char: rune(c - '@'), end: i + 2, notation: ambiguous}
		}
	}

	if e.notation == 0 {
		return escape{end: i + 1}
	}
	e.backslashes = 1
	return e
}

// afterBackslashes reads an escape for the raw matchers. Unless it is certain of one, it only skips the backslashes.
func afterBackslashes(text string, i int) (char rune, end int, ok bool) {
	if e := backslashEscape(text, i); e.notation&unambiguous != 0 {
		return e.char, e.end, true
	}
	return 0, backslash.skip(text, i), false
}

func backslashEscape(text string, start int) escape {
	i := backslash.skip(text, start)
	if !escapeLetter[at(text, i)] {
		return escape{end: i}
	}

	run := i - start
	own := run & -run
	e := escape{end: i + 1, notation: backslashCode, backslashes: own, backslashesBefore: run - own}

	// Further bytes of one character repeat what stands before the first one's digits.
	prefix, ok := text[i-own:i+1], true
	switch c := text[i]; {
	case c == 'n', c == 'r', c == 't', c == 'b', c == 'f', c == '/':
		e.char, e.notation = shortEscapes[c], minimalJSON
	case c == 'a', c == 'e', c == 'v', c == '0' && !digit[at(text, i+1)]:
		e.char, e.notation = shortEscapes[c], ambiguous
	case !alnum[c]:
		e.char, e.notation = rune(c), ambiguous
	case digit[c]:
		e.char, e.end, _ = bytesAt(text, i-own, text[i-own:i], octalByte)
		e.notation, ok = ambiguous, e.end > i
	case c == 'U':
		e.char, ok = number(text, i+1, 8, 16)
		e.end = i + len("U0010ffff")
	case at(text, i+1) == '{':
		e.end = hexDigit.skip(text[:min(len(text), i+len("u{10ffff"))], i+2) + 1
		e.char, ok = number(text, i+2, e.end-1-(i+2), 16)
		ok = ok && at(text, e.end-1) == '}'
	case c == 'x':
		e.char, e.end, _ = bytesAt(text, i-own, prefix, hexByte)
		ok = e.end > i
	default:
		e.char, e.end, ok = utf16At(text, i-own, prefix)
		if ok && e.char < ' ' && strings.HasSuffix(text[:e.end], controlEscapes[e.char]) {
			e.notation = minimalJSON
		}
	}

	if !ok || e.char < 0 || e.char > unicode.MaxRune {
		return escape{end: i}
	}
	return e
}

func percentEscape(text string, i int) escape {
	if at(text, i+1) == 'u' {
		if char, end, ok := utf16At(text, i, "%u"); ok {
			return escape{char: char, end: end, notation: percent}
		}
	}

	char, end, isUTF8 := bytesAt(text, i, "%", hexByte)
	switch {
	// Encoders leave letters and digits as they are, so the 41 in "%4111" belongs to a number.
	case end == i || isUTF8 && char < utf8.RuneSelf && alnum[char]:
		return escape{}
	case isUTF8:
		return escape{char: char, end: end, notation: percent}
	default:
		// It is Latin-1, or the %B4 of a card's magnetic track.
		return escape{char: char, end: end, notation: ambiguous}
	}
}

// hashEscape reads rsyslog's octal bytes and HAProxy's hexadecimal ones. Where both fit, as in #012, it takes the first.
func hashEscape(text string, i int) escape {
	isEscaped := func(char rune) bool { return char < ' ' || char > '~' }

	if char, end, isUTF8 := bytesAt(text, i, "#", octalByte); isUTF8 && isEscaped(char) {
		return escape{char: char, end: end, notation: ambiguous}
	}
	if char, end, isUTF8 := bytesAt(text, i, "#", hexByte); isUTF8 && (isEscaped(char) || haproxyDelimiter[char]) {
		return escape{char: char, end: end, notation: ambiguous}
	}
	return escape{}
}

// entity reads a character reference of HTML or XML.
func entity(text string, i int) escape {
	const maxName = 32
	end := entityName.skip(text[:min(len(text), i+maxName)], i+1) + 1
	if at(text, end-1) != ';' {
		return escape{}
	}

	decoded := html.UnescapeString(text[i:end])
	if char, width := utf8.DecodeRuneInString(decoded); width == len(decoded) {
		return escape{char: char, end: end, notation: ambiguous}
	}
	return escape{}
}

// utf16At reads one code unit, or a surrogate pair. Each is the prefix and four digits.
func utf16At(text string, i int, prefix string) (char rune, end int, ok bool) {
	length := len(prefix) + 4
	char, ok = number(text, i+len(prefix), 4, 16)
	if end = i + length; ok && utf16.IsSurrogate(char) && strings.HasPrefix(text[end:], prefix) {
		low, _ := number(text, end+len(prefix), 4, 16)
		if pair := utf16.DecodeRune(char, low); pair != utf8.RuneError {
			return pair, end + length, true
		}
	}
	return char, end, ok
}

// byteFormat is how a byte's value is written.
type byteFormat struct {
	digits int
	base   rune
}

var hexByte, octalByte = byteFormat{2, 16}, byteFormat{3, 8}

// bytesAt reads one character of UTF-8, or else of Latin-1. Each byte is the prefix and its value. Without one, it returns i.
func bytesAt(text string, i int, prefix string, format byteFormat) (char rune, end int, isUTF8 bool) {
	length := len(prefix) + format.digits
	encoded := make([]byte, 0, utf8.UTFMax)
	for end = i; !utf8.FullRune(encoded) && strings.HasPrefix(text[end:], prefix); end += length {
		value, ok := number(text, end+len(prefix), format.digits, format.base)
		if !ok || value > unicode.MaxLatin1 {
			break
		}
		if value < utf8.RuneSelf && end == i {
			return value, end + length, true
		}
		encoded = append(encoded, byte(value))
	}

	switch char, width := utf8.DecodeRune(encoded); {
	case width == 0:
		return 0, i, false
	case width == 1 && char == utf8.RuneError:
		return rune(encoded[0]), i + length, false
	default:
		return char, end, true
	}
}

// number reads exactly this many digits. Most calls find none, and strconv would allocate an error for each.
func number(text string, i, length int, base rune) (value rune, ok bool) {
	for n := range length {
		c := at(text, i+n)
		place := rune(c & 0xf)
		if !digit[c] {
			place += 9
		}
		if !hexDigit[c] || place >= base {
			return 0, false
		}
		value = value*base + place
	}
	return value, length > 0
}
