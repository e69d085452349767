package scan

import (
	"regexp"
	"slices"
	"strings"
)

var (
	tokenParameter = matcher{triggers: []trigger{{letter.with("] "), "=", parameterByte.with(` "'\`)}}, find: findTokenParameter}

	tokenNames = newNames(withAnySeparator("*token", "*api key", "*client secret", "*jwt", "*jsessionid", "*-signature", "*_signature"))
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
