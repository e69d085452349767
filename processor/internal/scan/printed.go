package scan

import (
	"slices"
	"strings"
)

// These limits keep a scan linear.
const (
	// How far before a key its object's bracket is looked for.
	maxLookBack = 512
	// Of a value that has spaces and no quotes.
	maxBareValue = 256
	// Of brackets around a value's first string, and of the type's name before them.
	maxDepth, maxTypeName = 8, 64
)

const openers, closers = "([{", ")]}"

var (
	opener, closer = oneOf(openers), oneOf(closers)
	bracket        = oneOf(openers + closers)
	anyQuote       = oneOf("\"'`")
	typeName       = oneOf(alnums + "_.:&*")
	indentation    = oneOf(" \t-<>")
	afterValue     = oneOf("\x00 \t\r\n,;:\"[\x1b" + closers)
	wordOfValue    = except(" \t\r\n\"\\\x1b")
	noValues       = []string{"null", "nil", "<nil>", "None", "undefined", "true", "false", "True", "False", "[]", "{}", "|", "|-", ">", ">-"}
)

// printedValue finds a value as programming languages print it in an object. The result is empty if it looks like prose.
func printedValue(text string, separator int) (start, end int) {
	if start = skipColour(text, separator+1); text[separator] == '=' && at(text, start) == '>' {
		start++
	}
	value := skipEscaped(blank, text, start)
	isSpaced := value > start
	start = skipColour(text, value)
	if open := backslash.skip(text, start); anyQuote[at(text, open)] && open-start <= maxQuoteEscapes {
		if endsString(text, separator, open) {
			return 0, 0
		}
		end, isClosed := stringEnd(text, open)
		if isClosed || text[open] != '`' {
			return open + 1, end
		}
	}
	key := nameByte.skipBack(text, blank.skipBack(text, separator))
	end = wrappedEnd(text, start)
	switch isColon := text[separator] == ':'; {
	case isSpaced && isColon && isEmptyField(text, key, start):
		return 0, 0
	case isSpaced && (isColon || !blank[at(text, separator-1)]):
		if end == start {
			end = spacedEnd(text, key, start)
		}
		if isColon {
			end = max(end, cookiesEnd(text, start))
		}
	case !isColon || !isQuote(at(text, separator-1)):
		end = max(end, fieldEnd(text, key, separator, end))
	}
	if slices.Contains(noValues, text[start:end]) {
		return 0, 0
	}
	return start, end
}

// endsValue reports whether a delimiter is at i, with or without an escape.
func endsValue(text string, i int) bool {
	if next := backslash.skip(text, i); next > i {
		_, _, isEscape := afterBackslashes(text, i)
		return isEscape || isQuote(at(text, next))
	}
	return afterValue[at(text, i)]
}

func closerOf(open byte) byte {
	return closers[strings.IndexByte(openers, open)]
}

// stringEnd is closingQuote for any quote. JSON doubles the backslash of \' and leaves the quote, which then seems to close.
// Python does the same to \".
func stringEnd(text string, open int) (end int, isClosed bool) {
	escapes := open - backslash.skipBack(text, open)
	continues := func(next int) bool { return !endsValue(text, next) || strings.IndexByte(";:[", at(text, next)) >= 0 }

	end, isClosed = closingQuote(text, open, escapes)
	for isClosed && text[end-1] == '\\' && continues(end+escapes+1) {
		end, isClosed = closingQuote(text, end+escapes, escapes)
	}
	return end, isClosed
}

// afterQuoted returns the position after the string that starts at open.
func afterQuoted(text string, open int) (end int, isClosed bool) {
	if end, isClosed = stringEnd(text, open); isClosed {
		end = backslash.skip(text, end) + 1
	}
	return end, isClosed
}

// wrappedEnd returns the end of a value such as Some("a"), b'a', []string{"a"} or <Buffer 61>, or else start.
func wrappedEnd(text string, start int) int {
	near := text[:min(len(text), start+maxBareValue)]
	if strings.HasPrefix(near[start:], "<Buffer ") {
		return start + strings.IndexByte(near[start:], '>') + 1
	}
	near = text[:min(len(text), start+maxTypeName)]
	i := typeName.skip(near, len(near)-len(strings.TrimPrefix(near[start:], "[]")))
	if open := backslash.skip(text, i); i == start+1 && strings.Contains("bu", text[start:i]) && isQuote(at(text, open)) {
		if end, isClosed := afterQuoted(text, open); isClosed && endsValue(text, end) {
			return end
		}
	}
	if upper[at(text, start)] && strings.HasPrefix(text[i:], " {") && endsValue(text, i+2) {
		i++
	}
	if !opener[at(text, i)] {
		return start
	}
	return max(start, balancedEnd(text, i))
}

// balancedEnd returns the position after the bracket that closes the one at open, or 0 if that one is only a part of a password.
func balancedEnd(text string, open int) int {
	depth, hasString, closing := 0, false, closerOf(text[open])
	first := space.skip(text, open+1)
	isList := !startsField(text, first, ':') && !startsField(text, first, '=') && at(text, first) != '\\'
	for i := open; i < len(text); i++ {
		switch c := text[i]; {
		case c == text[open]:
			if depth++; depth > maxDepth && !hasString {
				return 0
			}
		case c == closing:
			if depth--; depth == 0 && (hasString || endsValue(text, i+1)) {
				return i + 1
			} else if depth == 0 {
				return 0
			}
		case anyQuote[c] && opensString(text, i):
			end, isClosed := afterQuoted(text, i)
			if !isClosed {
				return end
			}
			i, hasString = end-1, true
		case hasString:
		case opener[c]:
			isList = isList && !startsField(text, blank.skip(text, i+1), ':') && !startsField(text, i+1, '=')
		case c == '"', c == ' ' && text[i-1] != ',' && startsField(text, i+1, '='):
			return 0
		// A list has no fields, so this is the next field of the object around it.
		case c == ' ' && depth == 1 && isList && (startsField(text, i+1, ':') || startsField(text, i+1, '=')):
			return 0
		}
	}
	// The line was cut.
	if hasString {
		return len(text)
	}
	return 0
}

func opensString(text string, quote int) bool {
	i := backslash.skipBack(text, quote) - 1
	if c := at(text, i); c == 'b' || c == 'u' {
		i--
	}
	return strings.IndexByte(openers+" \t\n,:=", at(text, i)) >= 0
}

func startsField(text string, i int, separator byte) bool {
	return word[at(text, i)] && !digit[text[i]] && at(text, blank.skip(text, nameByte.skip(text, i))) == separator
}

// objectCloser returns the bracket that will close the object around a key. It is 0 outside an object, and in a string of JSON.
func objectCloser(text string, key int, separator byte) byte {
	depth := 0
	for i := key - 1; i >= max(0, key-maxLookBack); i-- {
		switch c := text[i]; {
		case !bracket[c]:
		case closer[c]:
			depth++
		case depth > 0:
			depth--
		case startsField(text, blank.skip(text, i+1), separator):
			return closerOf(c)
		}
	}
	// A large object, or one with a stray bracket in another value.
	if key > maxLookBack || depth > 0 {
		return '}'
	}
	return 0
}

// fieldEnd returns the end of a value without quotes, as in Go's {Pin:a b Next:c} and Java's Login[pin=a b, next=c], or 0.
func fieldEnd(text string, key, separator, from int) int {
	between, sign := ", ", text[separator]
	if sign == ':' {
		between = " "
	}
	before := text[:key]
	isFirst := opener[at(text, blank.skipBack(text, key)-1)]
	isPosition := sign == ':' && strings.Contains(text[key:separator], ".") && digit[at(text, separator+1)]
	if isPosition || !isFirst && !strings.HasSuffix(before, between) {
		return 0
	}
	closing := objectCloser(text, key, sign)
	if closing == 0 {
		return 0
	}
	// The limit does not apply to a long token.
	limit := min(len(text), tokenByte.skip(text, from)+maxBareValue)
	for i := from; i < limit && text[i] != '\n'; i++ {
		switch c := text[i]; {
		case c == closing && endsValue(text, closer.skip(text[:min(len(text), i+maxDepth)], i)):
			return max(from, blank.skipBack(text, i))
		case c == ',' && (sign == '=' || isLiteral(text[from:i])) && startsField(text, blank.skip(text, i+1), sign):
			return i
		case c == ' ' && sign == ':' && startsField(text, i+1, sign):
			return i
		case sign == '=' && (c == ' ' || c == '&' || c == ';') && startsField(text, i+1, sign):
			return 0
		}
	}
	if sign == ':' {
		return wordOfValue.skip(text, from)
	}
	return 0
}

// isEmptyField recognises Go's {Pin: Next:1}.
func isEmptyField(text string, key, next int) bool {
	isInLine := opener[at(text, key-1)] || at(text, key-1) == ' ' && !space[at(text, key-2)] && at(text, key-2) != ','
	return isInLine && startsField(text, next, ':') && objectCloser(text, key, ':') != 0
}

func isLiteral(value string) bool {
	return len(value) <= maxTypeName && (jsonNumber.skip(value, 0) == len(value) || value == Placeholder || slices.Contains(noValues, value))
}

// spacedEnd returns the end of a value without quotes after "key: ", or start if that looks like a sentence.
func spacedEnd(text string, key, start int) int {
	end := wordOfValue.skip(text, afterAuthScheme(text, start))
	margin := indentation.skipBack(text, key)
	startsLine := margin == 0 || text[margin-1] == '\n' || strings.HasSuffix(text[:margin], `\n`) || strings.HasSuffix(text[:margin], `:"`)
	value := strings.TrimRight(text[start:end], ",}")
	endsField := start+len(value) < end || at(text, blank.skip(text, end)) == '}'
	previous := at(text, margin-1)
	switch {
	case !nameByte[at(text, key)], text[blank.skipBack(text, start)-1] == '=' && strings.Contains(value, "="):
		return start
	case endsField && (startsLine || previous == '{' || previous == ','):
		return start + len(value)
	case startsLine && (margin < key || endsLine(text, end)):
		for !endsLine(text, end) {
			end++
		}
		return end
	case strings.EqualFold(text[key:key+2], "x-"), endsLine(text, end) && strings.ContainsAny(value, digits):
		return end
	}
	return start
}

// cookiesEnd returns the end of a list such as a=1; b=2, or start if there is none.
func cookiesEnd(text string, start int) int {
	if sign := nameByte.skip(text, start); sign == start || at(text, sign) != '=' || !nameByte[at(text, sign+1)] {
		return start
	}
	end := wordOfValue.skip(text, start)
	for text[end-1] == ';' && at(text, end) == ' ' && nameByte[at(text, end+1)] {
		end = wordOfValue.skip(text, end+1)
	}
	return start + len(strings.TrimRight(text[start:end], ",'"+closers))
}

// endsLine also knows the ends of a line within a JSON string.
func endsLine(text string, i int) bool {
	switch at(text, i) {
	case 0, '\r', '\n', '\x1b':
		return true
	case '"':
		return at(text, i-1) != '\\' && endsValue(text, i+1)
	case '\\':
		// A run of backslashes is read once, which keeps a scan linear.
		if at(text, i-1) == '\\' {
			return false
		}
		char, _, _ := afterBackslashes(text, i)
		return char == '\n' || char == '\r'
	}
	return false
}
