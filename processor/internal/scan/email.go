package scan

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	email     = matcher{triggers: []trigger{{except("\x00 \""), "@", anyByte}}, find: findEmail}
	localByte = oneOf(alnums + "_+.-")
	loginByte = oneOf(alnums + "_.~%!$*+^:@-")
	// systemd units, names within a cluster or a cloud's network, and frames of a JavaScript stack trace.
	notDomains = []string{
		".service", ".socket", ".slice", ".scope", ".timer", ".mount", ".device",
		".svc", ".cluster.local", ".ec2.internal", ".compute.internal", ".js",
	}
	denseImages = []string{"x.png", "x.jpg", "x.jpeg", "x.gif", "x.svg", "x.webp", "x.avif"}
	decimal     = oneOf(digits + ".")
)

func findEmail(text string, sign int) (start, end int, ok bool) {
	if end = domainEnd(text, sign+1); end == 0 {
		return 0, 0, false
	}
	start = localStart(text, sign)
	isGitRemote := text[start:sign] == "git" && at(text, end) == ':'
	return start, end, start < sign && !isGitRemote && !isOtherName(text[sign+1:end]) && !isURLUser(text, start, end)
}

// isCased takes an invalid byte for a letter in Latin-1.
func isCased(r rune) bool {
	if r < utf8.RuneSelf {
		return localByte[r]
	}
	return r == utf8.RuneError || unicode.In(r, unicode.Lu, unicode.Ll, unicode.M, unicode.N)
}

// localStart finds the start of the name. Scripts without case have no spaces, so they are not part of a Latin name after them.
func localStart(text string, sign int) int {
	start, hasCased := sign, false
	for i := sign; i > 0; {
		r, width := utf8.DecodeLastRuneInString(text[:i])
		switch {
		case !hasCased && unicode.In(r, unicode.Lo, unicode.Lm, unicode.M):
			start = i - width
		case isCased(r):
			start, hasCased = i-width, true
		case (r == '\'' || r == '’') && start == i && hasCased:
		default:
			return start
		}
		i -= width
	}
	return start
}

// domainEnd returns the end of the last label that could be a top-level domain, or 0.
func domainEnd(text string, start int) (end int) {
	for i, r := range text[start:] {
		if r == '.' && i > 0 {
			end = max(end, topLevelEnd(text, start+i+1))
		} else if r == '_' || r == '+' || !isCased(r) && !unicode.IsLetter(r) {
			break
		}
	}
	return end
}

func topLevelEnd(text string, start int) int {
	end := letter.skip(text, start)
	if end-start < 2 {
		end = len(text) - len(strings.TrimLeftFunc(text[start:], unicode.IsLetter))
	}
	if utf8.RuneCountInString(text[start:end]) < 2 {
		return 0
	}
	return end
}

func isOtherName(domain string) bool {
	version := strings.TrimPrefix(domain, "v")
	number := decimal.skip(version, 0)
	return strings.Count(version[:number], ".") >= 2 ||
		number > 0 && slices.Contains(denseImages, version[number:]) ||
		slices.ContainsFunc(notDomains, func(suffix string) bool { return strings.HasSuffix(domain, suffix) })
}

// isURLUser recognises ://user@host and ://user:password@host. In ://kim@example.org:password@host, the user is an address.
func isURLUser(text string, start, end int) bool {
	const maxUserInfo = 128
	before := text[max(0, start-maxUserInfo):start]
	return strings.HasSuffix(before[:loginByte.skipBack(before, len(before))], "://") && at(text, userInfo.skip(text, end)) != '@'
}
