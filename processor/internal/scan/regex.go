package scan

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// regex is a custom pattern. Go's regexes are slow, so it runs only on text that has what every match must contain.
type regex struct {
	compiled *regexp.Regexp
	pattern  Set
	literals []string
	digitRun int
}

func compileRegex(source string, pattern Set) (regex, error) {
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return regex{}, err
	}
	r := regex{pattern: pattern}
	if r.compiled, err = regexp.Compile(source); err != nil {
		return regex{}, err
	}
	if r.compiled.MatchString("") {
		return regex{}, errors.New("its regex matches empty text: require at least one character")
	}
	r.require(tree)
	return r, nil
}

// require notes what every match of the node contains. It may leave out anything, but must add nothing.
func (r *regex) require(node *syntax.Regexp) {
	switch {
	case node.Op == syntax.OpLiteral && node.Flags&syntax.FoldCase == 0 && !slices.Contains(node.Rune, utf8.RuneError):
		r.literals = append(r.literals, string(node.Rune))
	case node.Op == syntax.OpRepeat && isDigitClass(node.Sub[0]):
		r.digitRun = max(r.digitRun, node.Min)
	case node.Op == syntax.OpConcat, node.Op == syntax.OpCapture, node.Op == syntax.OpPlus,
		node.Op == syntax.OpRepeat && node.Min > 0:
		for _, child := range node.Sub {
			r.require(child)
		}
	}
}

func isDigitClass(node *syntax.Regexp) bool {
	return node.Op == syntax.OpCharClass && len(node.Rune) > 0 && node.Rune[0] >= '0' && node.Rune[len(node.Rune)-1] <= '9'
}

func (r *regex) mayMatch(text string) bool {
	if slices.ContainsFunc(r.literals, func(literal string) bool { return !strings.Contains(text, literal) }) {
		return false
	}
	run := 0
	for i := 0; i < len(text) && run < r.digitRun; i++ {
		if run++; !digit[text[i]] {
			run = 0
		}
	}
	return run == r.digitRun
}

func (r *regex) find(found []match, text string) []match {
	if !r.mayMatch(text) {
		return found
	}
	for _, span := range r.compiled.FindAllStringIndex(text, -1) {
		if span[0] < span[1] {
			found = append(found, match{start: span[0], end: span[1], patterns: r.pattern})
		}
	}
	return found
}
