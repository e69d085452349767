package scan

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"
)

// minTokenLength applies to tokens without a fixed form.
const minTokenLength = 16

// keyFormat is a vendor's API key: one of the prefixes, then at least minLength bytes of the class.
type keyFormat struct {
	prefixes  []string
	body      *class
	minLength int
}

var (
	cloudKeys = []keyFormat{
		{[]string{"AKIA", "ASIA"}, oneOf(uppers + digits), 16},
		{[]string{"AIza"}, base64URL, 35},
		{[]string{"ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_"}, word, 36},
		{[]string{"xoxa-", "xoxb-", "xoxp-", "xoxr-", "xoxs-"}, base64URL, 20},
	}
	vendorKeys = []keyFormat{
		{[]string{"sk_live_", "sk_test_", "rk_live_", "rk_test_", "whsec_"}, alnum, 24},
		{[]string{"glpat-", "glrt-", "hvs."}, base64URL, 20},
		{[]string{"npm_", "hf_", "shpat_", "dop_v1_"}, alnum, 32},
		{[]string{"sk-proj-", "sk-ant-", "pypi-AgE", "glsa_"}, base64URL, 32},
		{[]string{"SG."}, nameByte, 60},
	}
	credentialKeys = withAnySeparator(
		"*password", "*passwd", "*passphrase", "*password confirmation", "*client secret", "*secret access key", "*secret key",
		"*private key", "*api key", "*access token", "*refresh token", "*session token", "*auth token", "*api token",
	)

	odbcPassword = matcher{triggers: []trigger{{oneOf(";"), "pP", oneOf("wW")}}, find: findODBCPassword, raw: true}
	tokenAuth    = matcher{triggers: []trigger{{oneOf("tT"), "o", oneOf("k")}}, find: findTokenAuth}
	bearer       = matcher{triggers: []trigger{{oneOf("bB"), "eE", oneOf("aA")}}, find: findBearer}
	basicAuth    = matcher{triggers: []trigger{{oneOf("bB"), "aA", oneOf("sS")}}, find: findBasicAuth}
	jwt          = matcher{triggers: []trigger{{oneOf("y"), "J", base64URL}}, find: findJWT}
	privateKey   = matcher{triggers: []trigger{{oneOf("-"), "B", oneOf("E")}}, find: findPrivateKey}
	urlPassword  = matcher{triggers: []trigger{{oneOf(":"), `/\`, oneOf(`/\`)}}, find: findURLPassword, raw: true}

	afterHeader = oneOf(`=: "'\[`)
	afterScheme = oneOf(" \t+")
	tokenByte   = oneOf(alnums + "_.~+/!-")
	proseByte   = oneOf(lowers + "_-")
	base64Byte  = oneOf(alnums + "+/")
	padding     = oneOf("=")
	pemLabel    = oneOf(uppers + " ")
	pemByte     = oneOf(alnums + "+/=:,.()- \t\r\n")
	// It lacks the commas, quotes and other delimiters that can separate a URL with a port from a later address.
	userInfo = oneOf(alnums + "_.~%!$*+^=():-")
)

func withAnySeparator(globs ...string) (all []string) {
	for _, glob := range globs {
		for _, separator := range [...]string{"", "_", "-"} {
			all = append(all, strings.ReplaceAll(glob, " ", separator))
		}
	}
	return slices.Compact(all)
}

func prefixed(formats []keyFormat) matcher {
	var m matcher
	var byInitial [256][]keyFormat
	for _, format := range formats {
		for _, prefix := range format.prefixes {
			m.triggers = append(m.triggers, trigger{oneOf(prefix[:1]), prefix[1:2], oneOf(prefix[2:3])})
			byInitial[prefix[0]] = append(byInitial[prefix[0]], keyFormat{[]string{prefix}, format.body, format.minLength})
		}
	}
	m.find = func(text string, i int) (start, end int, ok bool) {
		if start = i - 1; alnum[at(text, start-1)] {
			return 0, 0, false
		}
		for _, format := range byInitial[text[start]] {
			if rest, found := strings.CutPrefix(text[start:], format.prefixes[0]); found {
				if length := format.body.skip(rest, 0); length >= format.minLength {
					return start, len(text) - len(rest) + length, true
				}
			}
		}
		return 0, 0, false
	}
	return m
}

// credentialStart returns the position after an authorization scheme at i and its space, or 0.
func credentialStart(text string, i int, scheme string) int {
	if end := i + len(scheme); afterScheme[at(text, end)] && strings.EqualFold(text[i:end], scheme) {
		return afterScheme.skip(text, end)
	}
	return 0
}

func afterAuthScheme(text string, i int) int {
	return max(i, credentialStart(text, i, "basic"), credentialStart(text, i, "bearer"))
}

// findTokenAuth needs the header's name, because its scheme is a common word.
func findTokenAuth(text string, i int) (start, end int, ok bool) {
	if start = credentialStart(text, i-1, "token"); start == 0 || !strings.HasSuffix(text[:afterHeader.skipBack(text, i-1)], "uthorization") {
		return 0, 0, false
	}
	end = tokenByte.skip(text, start)
	return start, padding.skip(text, end), proseByte.skip(text, start) < end-1
}

// findODBCPassword needs the semicolon of a connection string, because elsewhere PWD is a directory.
func findODBCPassword(text string, i int) (start, end int, ok bool) {
	if separator := i + len("pwd"); at(text, separator) == '=' && strings.EqualFold(text[i:separator], "pwd") {
		start, end = wholeValue(text, separator)
	}
	return start, end, true
}

// afterTokenID skips the ID and the bar that Laravel writes before a token.
func afterTokenID(text string, start int) int {
	if end := digit.skip(text, start); end > start && at(text, end) == '|' {
		return end + 1
	}
	return start
}

func findBearer(text string, i int) (start, end int, ok bool) {
	if start = credentialStart(text, i-1, "bearer"); start == 0 {
		return 0, 0, false
	}
	end = tokenByte.skip(text, afterTokenID(text, start))
	if token := strings.TrimSuffix(text[start:end], "."); len(token) < minTokenLength || proseByte.skip(token, 0) == len(token) {
		return 0, 0, false
	}
	return start, padding.skip(text, end), true
}

func findBasicAuth(text string, i int) (start, end int, ok bool) {
	if start = credentialStart(text, i-1, "basic"); start == 0 {
		return 0, 0, false
	}
	end = base64Byte.skip(text, start)
	decoded, err := base64.RawStdEncoding.DecodeString(text[start:end])
	return start, padding.skip(text, end), err == nil && utf8.Valid(decoded) && bytes.ContainsRune(decoded, ':')
}

func findJWT(text string, i int) (start, end int, ok bool) {
	const minPart = 11
	if start = i - 2; at(text, start) != 'e' {
		return 0, 0, false
	}
	header := base64URL.skip(text, start)
	if header-start < minPart || !strings.HasPrefix(text[header:], ".eyJ") {
		return 0, header, false
	}
	payload := base64URL.skip(text, header+1)
	if payload-header <= minPart {
		return 0, header, false
	}
	// A line may be cut before the signature. The claims are still sensitive.
	if at(text, payload) != '.' {
		return start, payload, true
	}
	return start, base64URL.skip(text, payload+1), true
}

func findPrivateKey(text string, i int) (start, end int, ok bool) {
	const dashes, footer = "-----", "-----END "
	if start = i - len(dashes); start < 0 || !strings.HasPrefix(text[start:], dashes+"BEGIN ") {
		return 0, 0, false
	}
	if end = pemLabel.skip(text, i); !strings.Contains(text[i:end], "PRIVATE KEY") {
		return 0, 0, false
	}
	for ; pemByte[at(text, end)]; end++ {
		if strings.HasPrefix(text[end:], footer) {
			rest := text[pemLabel.skip(text, end+len(footer)):]
			return start, len(text) - len(strings.TrimPrefix(rest, dashes)), true
		}
	}
	return start, end, true
}

func findURLPassword(text string, i int) (start, end int, ok bool) {
	for range len("//") {
		if i = backslash.skip(text, i) + 1; at(text, i-1) != '/' {
			return 0, 0, false
		}
	}
	// The user and the password can have an unescaped @ too, so the last one counts.
	end = i
	for sign := userInfo.skip(text, i); at(text, sign) == '@'; sign = userInfo.skip(text, sign+1) {
		end = sign
	}
	colon := strings.IndexByte(text[i:end], ':')
	return i + colon + 1, end, colon >= 0
}
