package scan

import (
	"slices"
	"strings"
)

var (
	elementName  = oneOf(alnums + "_.:-")
	betweenWords = oneOf(" \t\r\n,\"'\\")
	quoting      = oneOf(`"'\`)
	// As in "--password is required".
	afterFlagInProse = []string{"is", "was", "must", "and", "or", "to", "flag", "option", "requires", "via", "string"}
)

// maskedKeys finds the values of keys in text.
type maskedKeys struct {
	*names
	allowed *names
}

func (k maskedKeys) masks(name string) bool {
	return k.has(name) && !k.allowed.has(name)
}

func (k maskedKeys) matchers() []matcher {
	separators := []trigger{{anyByte, "=", anyByte}, {k.endings[0].with("\"' \t"), ":", anyByte}}
	return []matcher{
		{triggers: separators, around: k.beforeSeparator(), find: k.findPair, widen: k.widenPair, raw: true},
		{triggers: []trigger{{oneOf("-"), "-", letter}}, find: k.findFlag, raw: true, startsInKey: true},
		{triggers: []trigger{{oneOf("l"), "u", oneOf("e")}}, find: k.findNameAndValue, raw: true, startsInKey: true},
		{triggers: []trigger{{oneOf("("), `"'\b`, anyByte}}, find: k.findTuple, raw: true},
		{triggers: []trigger{{oneOf("<"), "/", letter}}, find: k.findElement, isByPlace: true},
	}
}

func (k maskedKeys) findPair(text string, separator int) (start, end int, ok bool) {
	if !k.mayEndAt(text, separator) || !k.has(keyBefore(text, separator)) {
		return 0, 0, false
	}
	start, end = plainValue(text, separator)
	return start, end, true
}

func (k maskedKeys) widenPair(text string, separator int) (start, end int, ok bool) {
	if k.allowed.has(keyBefore(text, separator)) {
		return 0, 0, false
	}
	start, end = wholeValue(text, separator)
	return start, end, true
}

// plainValue reads a value of JSON or key=value text.
func plainValue(text string, separator int) (start, end int) {
	if isBareColon(text, separator) {
		return 0, 0
	}
	if start, end, ok := doubledString(text, separator); ok {
		return start, end
	}
	// Python's strings can hold brackets and double quotes.
	if open := blank.skip(text, separator+1); text[separator] == ':' && strings.HasPrefix(text[open:], "['") {
		if end = balancedEnd(text, open); text[end-1] == ']' {
			end--
		}
		return open + 1, end
	}
	start, end, _ = valueAfter(text, separator, true)
	return start, end
}

// wholeValue takes what either plainValue or printedValue does.
func wholeValue(text string, separator int) (start, end int) {
	start, end = plainValue(text, separator)
	// A JSON array or object keeps its brackets.
	isJSON := start < end && text[separator] == ':' && opener[text[start-1]]
	// As in secrets::load() and secret://name.
	if rest := text[separator:]; isJSON || strings.HasPrefix(rest, "::") || strings.HasPrefix(rest, "://") {
		return start, end
	}
	switch from, to := printedValue(text, separator); {
	case from == to:
		return start, end
	case start == end:
		return from, to
	default:
		return min(start, from), max(end, to)
	}
}

// findFlag reads --key value, also in a printed list of arguments.
func (k maskedKeys) findFlag(text string, dash int) (start, end int, ok bool) {
	if end = nameByte.skip(text, dash); alnum[at(text, dash-2)] || !k.masks(text[dash+1:end]) {
		return 0, end, false
	}
	gap := quoting.skip(text, end)
	isQuoted, isListed := gap > end, at(text, gap) == ','
	if start = blank.skip(text, gap); isListed {
		start = space.skip(text, gap+1)
	}
	if start == gap || isQuoted && !isQuote(at(text, dash-2)) {
		return 0, end, false
	}
	if open := backslash.skip(text, start); anyQuote[at(text, open)] {
		closing, isClosed := stringEnd(text, open)
		if !isClosed || at(text, open+1) == '-' || at(text, backslash.skip(text, closing)+1) == ':' {
			return 0, end, false
		}
		return open + 1, closing, true
	}
	if isQuoted || at(text, start) == '-' || isListed && at(text, dash-2) != '[' && at(text, dash-3) != ',' {
		return 0, end, false
	}
	isLast := func(c byte) bool { return !isListed || c == ',' || c == ']' }
	for end = start; !endsLine(text, end) && (!blank[text[end]] || !isLast(text[end-1])); {
		end++
	}
	value := strings.TrimRight(text[start:end], `,]"'\`)
	return start, start + len(value), !slices.Contains(afterFlagInProse, value)
}

// findNameAndValue reads {"name":"key","value":"a"} in any printer's spelling.
func (k maskedKeys) findNameAndValue(text string, u int) (start, end int, ok bool) {
	label, separator := u-len("val"), blank.skip(text, quoting.skip(text, u+len("ue")))
	if c := at(text, separator); c != ':' && c != '=' || label < 0 || !strings.EqualFold(text[label:u], "val") {
		return 0, 0, false
	}
	end = betweenWords.skipBack(text, label)
	if strings.HasSuffix(text[:end], `\n`) {
		end = betweenWords.skipBack(text, end-1)
	}
	start = nameByte.skipBack(text, end)
	sign := betweenWords.skipBack(text, start) - 1
	if c := at(text, sign); c != ':' && c != '=' || end == label || !k.masks(text[start:end]) {
		return 0, 0, false
	}
	if first := keyBefore(text, sign); !strings.EqualFold(first, "name") && !strings.EqualFold(first, "key") {
		return 0, 0, false
	}
	start, end = wholeValue(text, separator)
	return start, end, true
}

// findTuple reads ('key', 'a').
func (k maskedKeys) findTuple(text string, i int) (start, end int, ok bool) {
	quoteAt := func(i int) int {
		if at(text, i) == 'b' {
			i++
		}
		return backslash.skip(text, i)
	}
	if i = quoteAt(i); !isQuote(at(text, i)) {
		return 0, 0, false
	}
	end = nameByte.skip(text, i+1)
	comma := quoting.skip(text, end)
	if comma == end || at(text, comma) != ',' || !k.masks(text[i+1:end]) {
		return 0, 0, false
	}
	if i = quoteAt(blank.skip(text, comma+1)); !isQuote(at(text, i)) {
		return 0, 0, false
	}
	end, ok = stringEnd(text, i)
	return i + 1, end, !ok || at(text, quoting.skip(text, end)) == ')'
}

// findElement reads <key>a</key> from its closing tag, which a placeholder in a usage text lacks.
func (k maskedKeys) findElement(text string, slash int) (start, end int, ok bool) {
	name, content := text[slash+1:elementName.skip(text, slash+1)], text[:slash-1]
	if !k.masks(name[strings.IndexByte(name, ':')+1:]) {
		return 0, 0, false
	}
	if strings.HasSuffix(content, "]]>") {
		from := max(0, len(content)-maxLookBack)
		if n := strings.LastIndex(content[from:], "<![CDATA["); n >= 0 {
			content = content[:from+n]
		}
	}
	tag := strings.LastIndexByte(content, '<') + 1
	length := strings.IndexByte(content[tag:], '>')
	return tag + length + 1, slash - 1, tag > 0 && length >= 0 && strings.HasPrefix(content[tag:], name)
}
