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
	raw           matcherSet
	regexes       []regex
	keys          []keyRule
	allowedKeys   *names
	allowedValues []*regexp.Regexp
	hashed        Set
	hashKey       []byte
	// For each pair of adjacent bytes, the matchers to call. Most pairs have none.
	triggers [1 << 16]matcherSet
}

// matcherSet has bit i for Scanner.matchers[i].
type matcherSet uint32

// matcher recognises one spelling of a pattern.
type matcher struct {
	triggers []trigger
	// find gets the position of a trigger's current byte. It is not called again before the end that it returns, even
	// without a match. That keeps a scan linear on text that is made of near matches.
	find func(text string, i int) (start, end int, ok bool)
	// A raw matcher reads the text with its escapes, because it depends on which delimiters are escaped.
	raw     bool
	pattern Set
}

// trigger is a set of byte pairs. The byte before a text is 0.
type trigger struct {
	previous *class
	current  string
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
}

// exempt marks the value of an allowed key among the matches.
const exempt Set = 0

// Patterns returns the names of the bits of a Set.
func (s *Scanner) Patterns() []string {
	return s.patterns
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
	var found []match
	if plain, shifts := unescape(text); len(shifts) == 0 {
		found = s.runRegexes(s.runMatchers(nil, text, ^matcherSet(0)), text)
	} else {
		found = s.runRegexes(s.runMatchers(nil, plain, ^s.raw), plain)
		for i, m := range found {
			found[i].start, found[i].end = shifts.original(m.start), shifts.original(m.end)
		}
		found = s.runMatchers(found, text, s.raw)
	}
	if found = s.merge(text, found); len(found) == 0 {
		return nil
	}
	return slices.DeleteFunc(fitToJSON(text, found), func(m match) bool { return isMasked(text, m) })
}

func (s *Scanner) runMatchers(found []match, text string, enabled matcherSet) []match {
	if enabled == 0 {
		return found
	}
	var resume [32]int
	var pair uint16
	var document jsonStrings
	for i := range len(text) {
		pair = pair<<8 | uint16(text[i])
		for due := s.triggers[pair] & enabled; due != 0; due &= due - 1 {
			n := bits.TrailingZeros32(uint32(due))
			if i < resume[n] {
				continue
			}
			start, end, ok := s.matchers[n].find(document.visibleFrom(text, i), i)
			// Validating JSON is slow, so it waits until a match depends on it.
			if end > i && s.matchers[n].raw && strings.Contains(text[i:end], `"`) && document.discover(text) {
				start, end, ok = s.matchers[n].find(document.visibleFrom(text, i), i)
			}
			resume[n] = end
			if ok && start < end {
				found = append(found, match{start: start, end: end, patterns: s.matchers[n].pattern})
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
		case m.end <= exemptUntil || s.isAllowed(text[m.start:m.end]):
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
		plain, _ := unescape(value)
		return allowed.FindString(plain) == plain
	})
}
