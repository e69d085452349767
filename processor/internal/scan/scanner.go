package scan

import (
	"cmp"
	"math/bits"
	"regexp"
	"slices"
	"strings"
)

// Scanner is safe for concurrent use.
type Scanner struct {
	patterns      []string
	matchers      []matcher
	raw, decoded  triggerSet
	regexes       []regex
	keys          []keyRule
	allowedKeys   *names
	allowedValues []*regexp.Regexp
	hashed        Set
	hashKey       []byte
	triggers      *triggerTable
	// The pattern token, if it also finds a field's value by the field's name.
	namedTokens Set
	// The patterns that a field's name can turn off, and the scanner without them.
	addresses        Set
	keepingAddresses *Scanner
}

// matcher recognises one spelling of a pattern.
type matcher struct {
	triggers []trigger
	around   layout
	// find gets the position of a trigger's current byte. It is not called again before the end that it returns, even
	// without a match. That keeps a scan linear on text that is made of near matches.
	find finder
	// widen reads a match of find again, more loosely. It resumes separately, so a wrong guess hides no later match from find.
	widen finder
	// A raw matcher reads the text with JSON's and URLs' escapes, because it depends on which delimiters are escaped.
	raw bool
	// Its trigger can be in a JSON string that is followed by the value.
	startsInKey bool
	// See match. It is true of every raw matcher.
	isByPlace bool
	pattern   Set
}

type finder func(text string, i int) (start, end int, ok bool)

// call keeps a match within its JSON string. Validating JSON is slow, so it waits until a match depends on it.
func (m *matcher) call(find finder, document *jsonStrings, text string, i int) (start, end int, ok bool) {
	if !document.isJSON {
		start, end, ok = find(text, i)
		if end <= i || !m.raw || !strings.Contains(text[i:end], `"`) || !document.discover(text) {
			return start, end, ok
		}
	}
	return find(document.visibleFrom(text, i, m.startsInKey), i)
}

func (m *matcher) add(found []match, start, end int) []match {
	if start >= end {
		return found
	}
	return append(found, match{start: start, end: end, patterns: m.pattern, isByPlace: m.isByPlace})
}

type keyRule struct {
	names   *names
	pattern Set
}

type match struct {
	start, end int
	patterns   Set
	// It is a JSON number, so its replacement must be a JSON value.
	isNumber bool
	// It is secret because of where it stands, so no allowed value exempts it.
	isByPlace bool
}

// exempt marks the value of an allowed key among the matches.
const exempt Set = 0

// Patterns returns the names of the bits of a Set.
func (s *Scanner) Patterns() []string {
	return s.patterns
}

func (s *Scanner) without(patterns Set) *Scanner {
	fewer := *s
	for i, n := range s.triggers.matchers {
		if s.matchers[n].pattern&patterns != 0 {
			fewer.raw &^= 1 << i
			fewer.decoded &^= 1 << i
		}
	}
	return &fewer
}

// KeepsAddress reports whether a field has a version or names a server.
func KeepsAddress(name string) bool {
	return addressKeepers.has(name)
}

// KeepingAddress returns the scanner for the value of such a field. It leaves an IP address only if the value is one word.
func (s *Scanner) KeepingAddress(value string) *Scanner {
	if hostByte.skip(value, 0) < len(value) {
		return s
	}
	return s.keepingAddresses
}

// Key returns the patterns that mask the whole value of a field, and whether the field is exempt from all patterns.
func (s *Scanner) Key(name string) (patterns Set, isAllowed bool) {
	if s.allowedKeys.has(name) {
		return 0, true
	}
	for _, rule := range s.keys {
		if rule.names.has(name) {
			patterns |= rule.pattern
		}
	}
	return patterns, false
}

// find returns the parts of the text to replace, in order and without overlaps.
func (s *Scanner) find(text string) []match {
	found := s.merge(text, s.matches(text))
	if len(found) == 0 {
		return nil
	}
	if s.areIsolated(text, found) {
		return found
	}
	return slices.DeleteFunc(fitToJSON(text, found), func(m match) bool { return isMasked(text, m) })
}

// matches returns them in any order.
func (s *Scanner) matches(text string) []match {
	written := reading{text: text, first: firstEscape(text)}
	if written.first == len(text) {
		return s.runAll(text)
	}

	found, seen := s.read(written, unambiguous)
	// What only looks like an escape can be a part of a value, so both readings count.
	if seen&ambiguous != 0 {
		more, _ := s.read(written, unambiguous|ambiguous)
		found = append(found, more...)
	}
	return found
}

// runAll is for a text that the raw matchers and the others read alike.
func (s *Scanner) runAll(text string) []match {
	return s.runRegexes(s.runMatchers(text, s.raw|s.decoded), text)
}

// read returns the matches that a text has if these notations are escapes, and the notations that occur in it.
func (s *Scanner) read(written reading, escapes notations) ([]match, notations) {
	raw, plain := readings(written, escapes)
	var found []match
	if len(plain.layers) == len(raw.layers) {
		found = raw.restore(s.runAll(raw.text))
	} else {
		found = plain.restore(s.runRegexes(s.runMatchers(plain.text, s.decoded), plain.text))
		found = append(found, raw.restore(s.runMatchers(raw.text, s.raw))...)
	}

	// In pin='a\x27b', only the value's own quote is escaped. It must not end the value.
	if len(raw.layers) > 0 && slices.ContainsFunc(found, func(m match) bool { return m.isByPlace }) {
		found = append(found, s.runMatchers(written.text, s.raw)...)
	}
	return found, plain.seen
}

// areIsolated reports whether each match is a whole word that cannot be a JSON number, as most addresses are. Replacing those
// can neither break JSON nor reveal another match.
func (s *Scanner) areIsolated(text string, found []match) bool {
	endsWord := func(next, beyond byte) bool { return next == 0 || next == '"' || next == ' ' && !digit[beyond] }
	return len(s.regexes) == 0 && !slices.ContainsFunc(found, func(m match) bool {
		value := text[m.start:m.end]
		if m.isByPlace {
			return true
		}
		// No pattern continues from an IPv4 address into a port, or across a space.
		if decimal.skip(value, 0) == len(value) && strings.Count(value, ".") == 3 {
			return !beforeIPv4[at(text, m.start-1)] || !afterIPv4[at(text, m.end)]
		}
		isAddress := addressByte.skip(value, 0) == len(value) && (strings.Contains(value, "@") || strings.Count(value, ".") > 1)
		return !isAddress || !endsWord(at(text, m.start-1), at(text, m.start-2)) || !endsWord(at(text, m.end), at(text, m.end+1))
	})
}

func (s *Scanner) runMatchers(text string, enabled triggerSet) (found []match) {
	i, due := s.triggers.next(text, 0, enabled)
	if due == 0 {
		return nil
	}
	var resume, resumeWide [maxMatchers]int
	var document jsonStrings
	for ; due != 0; i, due = s.triggers.next(text, i+1, enabled) {
		for due &= s.triggers.fitting(text, i); due != 0; due &= due - 1 {
			n := s.triggers.matchers[bits.TrailingZeros64(uint64(due))]
			if i < resume[n] {
				continue
			}
			m := &s.matchers[n]
			start, end, ok := m.call(m.find, &document, text, i)
			if resume[n] = end; !ok {
				continue
			}
			found = m.add(found, start, end)
			if m.widen != nil && i >= resumeWide[n] {
				start, resumeWide[n], _ = m.call(m.widen, &document, text, i)
				found = m.add(found, start, resumeWide[n])
			}
		}
	}
	return found
}

func (s *Scanner) runRegexes(found []match, text string) []match {
	for i := range s.regexes {
		found = s.regexes[i].find(found, text)
	}
	return found
}

// merge sorts the matches, removes those that are allowed and joins those that overlap.
func (s *Scanner) merge(text string, found []match) []match {
	if len(found) == 0 {
		return nil
	}
	slices.SortFunc(found, func(a, b match) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.patterns, b.patterns))
	})
	merged, exemptUntil := found[:0], 0
	for _, m := range found {
		last := len(merged) - 1
		switch {
		case m.patterns == exempt:
			exemptUntil = m.end
		case m.end <= exemptUntil || !m.isByPlace && s.isAllowed(text[m.start:m.end]):
		case last >= 0 && m.start < merged[last].end:
			merged[last].end = max(merged[last].end, m.end)
			merged[last].patterns |= m.patterns
		default:
			merged = append(merged, m)
		}
	}
	return merged
}

func (s *Scanner) isAllowed(value string) bool {
	return slices.ContainsFunc(s.allowedValues, func(allowed *regexp.Regexp) bool {
		plain := unescape(value)
		return allowed.FindString(plain) == plain
	})
}
