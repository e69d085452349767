package scan

import (
	"regexp"
	"slices"
	"strings"
)

var (
	tokenParameter = matcher{triggers: []trigger{{letter.with("] "), "=", parameterByte.with(` "'\`)}}, find: findTokenParameter}
	// It replaces tokenParameter from version 4 on, and also reads JSON and printed objects.
	namedToken = matcher{
		triggers: []trigger{{letter.with(`] "'`), "=:", parameterByte.with(` "'\>`)}},
		around:   newNames(slices.Concat(tokenGlobs, queryNames)).beforeSeparator(),
		find:     findNamedToken,
	}

	// A field with another of the tokenNames, such as method_signature, is often harmless.
	tokenFields = newNames(withAnySeparator("*token", "*api key"))
	tokenGlobs  = withAnySeparator("*token", "*api key", "*client secret", "*jwt", "*jsessionid", "*-signature", "*_signature")
	tokenNames  = newNames(tokenGlobs)
	// Outside a query or a form, these name other things, such as a status or a Kubernetes Secret.
	queryNames = []string{"auth", "code", "secret", "sig", "signature", "Signature"}
	// The attribute url.query has no question mark.
	beforeQueryName = oneOf("\x00?&\"")
	parameterByte   = tokenByte.with("=")
	// A path, a constant, or an expression in a stack trace.
	joinedWords = regexp.MustCompile(`^(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)$`)
)

// findTokenParameter reads a token that only its name gives away, as in a URL, a form or SQL.
func findTokenParameter(text string, sign int) (start, end int, ok bool) {
	if start = tokenValueStart(text, sign); start == 0 {
		return 0, 0, false
	}
	return tokenAt(text, start)
}

// findNamedToken also reads "name": "value". Without the value's quote, a colon is usually that of an error message.
func findNamedToken(text string, sign int) (start, end int, ok bool) {
	value := sign + 1
	if text[sign] == '=' {
		if at(text, value) != '>' {
			return findTokenParameter(text, sign)
		}
		value++
	}
	if !tokenFields.mayEndAt(text, sign) {
		return 0, 0, false
	}

	nameEnd := quoting.skipBack(text, sign)
	quote := backslash.skip(text, blank.skip(text, value))
	if !isQuote(at(text, quote)) || !tokenFields.has(text[nameByte.skipBack(text, nameEnd):nameEnd]) {
		return 0, 0, false
	}
	return tokenAt(text, quote+1)
}

// TokenField returns the pattern token, if it is in use and a field of this name can hold a token.
func (s *Scanner) TokenField(name string) Set {
	if s.namedTokens == 0 || !tokenFields.has(name) {
		return 0
	}
	return s.namedTokens
}

// IsToken reports whether the value of such a field begins with a token.
func (s *Scanner) IsToken(value string) bool {
	_, end, ok := tokenAt(value, 0)
	return ok && !s.isAllowed(value[:end])
}

// tokenAt returns the token that begins at from, if there is one.
func tokenAt(text string, from int) (start, end int, ok bool) {
	start = from

	// Signed tokens join their parts with colons.
	body := afterTokenID(text, start)
	end = parameterByte.skip(text, body)
	for at(text, end) == ':' && parameterByte[at(text, end+1)] {
		end = parameterByte.skip(text, end+1)
	}

	if end-body < minTokenLength || joinedWords.MatchString(text[start:end]) {
		return 0, 0, false
	}
	return start, end, true
}

// tokenValueStart returns where the value after an equals sign starts, or 0 if its name is not that of a token.
func tokenValueStart(text string, sign int) int {
	end, value := sign, sign+1
	switch {
	case strings.HasPrefix(text[sign-1:], " = '"):
		end, value = sign-1, sign+2
	case text[sign-1] == ']':
		end--
	}

	start := nameByte.skipBack(text, end)
	switch name := text[start:end]; {
	case tokenNames.has(name):
		if quote := backslash.skip(text, value); isQuote(at(text, quote)) {
			return quote + 1
		}
		return value
	case beforeQueryName[at(text, start-1)] && slices.Contains(queryNames, name):
		return value
	default:
		return 0
	}
}
