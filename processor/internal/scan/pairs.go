package scan

import "strings"

// maxQuoteEscapes is the number of backslashes before a quote in JSON that was quoted three times.
const maxQuoteEscapes = 7

// A hard delimiter always ends a value without quotes. A soft one can be part of a password, so it ends the value only
// before a hard one or another key.
const hardDelimiters, softDelimiters = " \t\r\n\"&\\\x1b", ",;|)]}'"

var (
	quotedName    = except("\"'\\\n")
	bareValue     = except(hardDelimiters + softDelimiters)
	betweenFields = oneOf(softDelimiters + "[")
	afterString   = oneOf(",:;)]}")
	bareLiteral   = except(" \t\r\n\"\\,]}")
	identifier    = oneOf(alnums + "_.@+%:<>-")
)

// allowedValueOf matches the values of these keys in JSON and in key=value text. Where the end of a value is in doubt, it takes
// less than a key that masks.
func allowedValueOf(keys *names) matcher {
	find := func(text string, separator int) (start, end int, ok bool) {
		if !keys.mayEndAt(text, separator) || isBareColon(text, separator) || !keys.has(keyBefore(text, separator)) {
			return 0, 0, false
		}
		return valueAfter(text, separator, false)
	}
	return matcher{triggers: []trigger{{anyByte, "=", anyByte}, {oneOf("\"' \t"), ":", anyByte}}, around: keys.beforeSeparator(), find: find, raw: true}
}

// isBareColon reports whether the separator is a colon after a key without quotes.
func isBareColon(text string, separator int) bool {
	return text[separator] == ':' && !isQuote(at(text, blank.skipBack(text, separator)-1))
}

func isQuote(c byte) bool {
	return c == '"' || c == '\''
}

// skipEscaped skips white space, whether or not it is escaped.
func skipEscaped(members *class, text string, i int) int {
	for {
		if i = members.skip(text, i); at(text, i) != '\\' {
			return i
		}
		char, end, ok := afterBackslashes(text, i)
		if !ok || char > ' ' || !members[char] {
			return i
		}
		i = end
	}
}

// skipColour returns the end of a terminal colour at i, or else i.
func skipColour(text string, i int) int {
	char, code := rune(at(text, i)), i+1
	if char == '\\' {
		char, code, _ = afterBackslashes(text, i)
	}
	if char == '\x1b' && colourEnd(text, code) > code {
		return colourEnd(text, code)
	}
	return i
}

// skipColourBack returns the start of a terminal colour that ends before i, or else i.
func skipColourBack(text string, i int) int {
	if at(text, i-1) == 'm' {
		opened := text[:colourCodes.skipBack(text, i-1)]
		if before, ok := strings.CutSuffix(opened, "\x1b["); ok {
			return len(before)
		}
		if before, ok := strings.CutSuffix(opened, `\u001b[`); ok {
			return backslash.skipBack(text, len(before))
		}
	}
	return i
}

// hasDoubledQuote reports whether a name ends before i with two quotes, as CSV and SQL write one.
func hasDoubledQuote(text string, i int) bool {
	return isQuote(at(text, i-1)) && at(text, i-2) == text[i-1] && nameByte[at(text, i-3)]
}

// doubledString reads the string after a key with doubled quotes.
func doubledString(text string, separator int) (start, end int, ok bool) {
	closed, open := blank.skipBack(text, separator), skipEscaped(space, text, separator+1)
	if at(text, open) == '>' {
		open = blank.skip(text, open+1)
	}
	if !hasDoubledQuote(text, closed) || !strings.HasPrefix(text[open:], text[closed-2:closed]) {
		return 0, 0, false
	}

	end, isClosed := closingQuote(text, open+1, 0)
	// An escaped quote is doubled too, and its second half does not close the string.
	for isClosed && at(text, end+1) != text[open] || isClosed && at(text, end-2) == '\\' && text[end-1] == text[open] {
		end, isClosed = closingQuote(text, end, 0)
	}
	return open + 2, end, true
}

func keyBefore(text string, separator int) string {
	end := blank.skipBack(text, separator)
	if isQuote(at(text, end-1)) {
		if hasDoubledQuote(text, end) {
			end--
		}
		end = backslash.skipBack(text, end-1)
		return text[quotedName.skipBack(text, end):end]
	}
	// Forms send user[password]=value.
	if end = skipColourBack(text, end); at(text, end-1) == ']' {
		end--
	}
	start := nameByte.skipBack(text, end)
	if at(text, start-1) == '\\' {
		_, start, _ = afterBackslashes(text[:end], start-1)
	} else if next := digit.skip(text, start) + 1; next <= end && skipColourBack(text, next) < next {
		start = next
	}
	return strings.TrimLeft(text[start:end], "-")
}

func valueAfter(text string, separator int, isGreedy bool) (start, end int, isClosed bool) {
	// Ruby writes "key"=>"value".
	if start = skipColour(text, separator+1); at(text, start) == '>' {
		start++
	}
	// In "key= other=1", the value is empty.
	if text[separator] == ':' || blank[at(text, separator-1)] {
		start = skipEscaped(space, text, start)
	}
	switch open := backslash.skip(text, start); {
	case isQuote(at(text, open)) && open-start <= maxQuoteEscapes:
		if endsString(text, separator, open) {
			return start, start, true
		}
		end, isClosed = closingQuote(text, open, open-start)
		return open + 1, end, isClosed
	case text[separator] == '=' && isGreedy:
		return start, bareValueEnd(text, afterAuthScheme(text, start)), true
	case text[separator] == '=':
		return start, identifier.skip(text, start), true
	case at(text, start) == '{' || at(text, start) == '[':
		end, isClosed = closingBracket(text, start)
		return start + 1, end, isClosed
	}
	end = bareLiteral.skip(text, start)
	// As in: cannot read "db-secret": connection refused.
	isProse := jsonNumber.skip(text, start) < end && at(text, end) != ',' && at(text, end) != '}'
	if literal := text[start:end]; isProse || literal == "null" || literal == "true" || literal == "false" {
		return end, end, true
	}
	return start, end, true
}

// endsString reports whether the quote after a separator closes a string around the key, as in url="/login?password=" status=401.
func endsString(text string, separator, quote int) bool {
	if closing := blank.skipBack(text, separator) - 1; isQuote(at(text, closing)) {
		return quote-backslash.skipBack(text, quote) < closing-backslash.skipBack(text, closing)
	}
	i := afterString.skip(text, quote+1)
	next := at(text, i)
	return next == 0 || space[next] || next == text[quote] || next == '\\' && i > quote+1 && endsValue(text, i)
}

func bareValueEnd(text string, start int) int {
	for next := start; ; {
		switch end := bareValue.skip(text, next); {
		case betweenFields[at(text, end)]:
			if next = betweenFields.skip(text, end); next == len(text) || !bareValue[text[next]] || startsKey(text, next) {
				return end
			}
		case at(text, end) == '\\':
			next = backslash.skip(text, end)
			if r, _, _ := afterBackslashes(text, end); at(text, next) == '"' || strings.ContainsRune("\n\r\t&\x1b", r) {
				return end
			}
		default:
			return end
		}
	}
}

func startsKey(text string, start int) bool {
	end := nameByte.skip(text, start)
	// Connection strings have keys such as User Id.
	if text[start-1] == ';' && upper[text[start]] && at(text, end) == ' ' && upper[at(text, end+1)] {
		end = nameByte.skip(text, end+1)
	}
	return at(text, end) == '=' || strings.HasPrefix(text[end:], "':")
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
