package scan

import (
	"encoding/json"
	"strings"
)

var jsonNumber = oneOf(digits + "+-.eE")

func isJSON(text string) bool {
	first := at(text, space.skip(text, 0))
	return (first == '{' || first == '[') && json.Valid([]byte(text))
}

// jsonStrings keeps a value that starts within a JSON string, such as one with an unclosed quote, from running past its end.
type jsonStrings struct {
	isChecked, isJSON bool
	// The quotes of the current or next string.
	open, close int
}

// discover returns true on its first call, if the text is JSON.
func (j *jsonStrings) discover(text string) bool {
	if j.isChecked {
		return false
	}
	j.isChecked, j.isJSON = true, isJSON(text)
	return j.isJSON
}

// visibleFrom cuts the text at the end of the string that contains i, unless that is only a name and may be a key.
// Calls must have ascending positions.
func (j *jsonStrings) visibleFrom(text string, i int, mayBeKey bool) string {
	for j.close < i {
		n := strings.IndexByte(text[j.close+1:], '"')
		if n < 0 {
			j.open, j.close = len(text), len(text)
			break
		}
		j.open = j.close + 1 + n
		j.close, _ = closingQuote(text, j.open, 0)
	}
	if j.open < i && (!mayBeKey || j.close-j.open > maxTypeName || nameByte.skip(text, j.open+1) < j.close) {
		return text[:j.close]
	}
	return text
}

// fitToJSON cuts the matches in a JSON document down to the contents of its strings, and widens them to whole numbers.
func fitToJSON(text string, found []match) []match {
	if !isJSON(text) {
		return markEmbeddedNumbers(text, found)
	}
	var fitted []match
	for i := 0; i < len(text) && len(found) > 0; {
		switch c := text[i]; {
		case found[0].end <= i:
			found = found[1:]
		case c == '"':
			end, _ := closingQuote(text, i, 0)
			fitted = fitToString(fitted, text, found, i+1, end)
			i = end + 1
		case c == '-' || digit[c]:
			number := match{start: i, end: jsonNumber.skip(text, i), isNumber: true}
			for n := 0; n < len(found) && found[n].start < number.end; n++ {
				number.patterns |= found[n].patterns
			}
			if number.patterns != 0 {
				fitted = append(fitted, number)
			}
			i = number.end
		default:
			i++
		}
	}
	return markEmbeddedNumbers(text, fitted)
}

// fitToString appends the parts of the matches between start and end, without splitting an escape.
func fitToString(fitted []match, text string, found []match, start, end int) []match {
	next := func(i int) int {
		switch {
		case text[i] != '\\':
			return i + 1
		case text[i+1] == 'u':
			return i + len(`\u0000`)
		default:
			return i + len(`\n`)
		}
	}
	i := start
	for n := 0; n < len(found) && found[n].start < end; n++ {
		for i < end && next(i) <= found[n].start {
			i = next(i)
		}
		from := i
		for i < min(end, found[n].end) {
			i = next(i)
		}
		if from < i {
			fitted = append(fitted, match{start: from, end: i, patterns: found[n].patterns})
		}
	}
	return fitted
}

// markEmbeddedNumbers covers JSON that follows a log line's prefix, or is quoted within other JSON.
func markEmbeddedNumbers(text string, found []match) []match {
	for i, m := range found {
		if strings.HasSuffix(text[:blank.skipBack(text, m.start)], `":`) && digit.skip(text[:m.end], m.start) == m.end {
			found[i].isNumber = true
		}
	}
	return found
}

// closingQuote returns the end of the content of the string whose opening quote is at open, after that many backslashes.
// JSON within a JSON string has one backslash before its quotes, and three before a quote within its own strings.
func closingQuote(text string, open, escapes int) (end int, ok bool) {
	for i := open + 1; ; i++ {
		n := strings.IndexByte(text[i:], text[open])
		if n < 0 {
			return len(text), false
		}
		i += n
		run := i - backslash.skipBack(text, i)
		if run < escapes {
			return i - run, false
		}
		if run%(2*escapes+2) == escapes {
			return i - escapes, true
		}
	}
}
