package scan

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writer is a real program, with what it writes for each character that it escapes. scripts/record-escapes records them.
type writer struct {
	Name    string `json:"writer"`
	Escapes map[string]string
}

func writers(t testing.TB) (all []writer) {
	recorded, err := os.ReadFile("testdata/escapes.jsonl")
	require.NoError(t, err)
	for line := range strings.Lines(string(recorded)) {
		var w writer
		require.NoError(t, json.Unmarshal([]byte(line), &w))
		require.NotEmpty(t, w.Escapes, w.Name)
		all = append(all, w)
	}
	return all
}

func (w writer) write(text string) string {
	var out strings.Builder
	for _, char := range text {
		if spelling, ok := w.Escapes[string(char)]; ok {
			out.WriteString(spelling)
		} else {
			out.WriteRune(char)
		}
	}
	return out.String()
}

// In each text, the part between « and » is secret.
var secretsInText = []string{
	"«kim@example.org»", "«zoë.o'neil@example.com»", "«4111111111111111»", "«5555-5555-5555-4444»", "«3782+822463+10005»",
	"«AKIA0000000000000000»", "Bearer «a7777777+7777777/777=»", "«DE89370400440532013000»", "«578-05-1120»", "«+442079460958»",
	"«198.51.100.7»", "/cb?a=1&access_token=«a0000000000000000»&b=2", "?a=1&code=«a0000000000000000»&b=2", "amqp://app:«hunter22»@mq/",
	"pin=«hunter22» a=1", `pin="«hunter 22»"`, `pin='«hunter 22»'`, `{"pin":"«hunter\"two»","a":1}`, `{"pin": "«hunter22\\»"}`,
	`{'pin': '«hunter22»'}`, `{"pin"=>"«hunter22»"}`, `{"vault_token":"«a0000000000000000»"}`, "{User:kim Pin:«hunter22» Admin:true}",
	`{"name":"pin","value":"«hunter22»"}`, `["--pin","«hunter22»"]`, "<pin>«hunter22»</pin>", "\x1b[36mpin\x1b[0m=«hunter22» a=1",
	"\x1b[32m«4111111111111111»\x1b[0m", "{\n\t\"pin\":\t\"«hunter22»\"\n}", "{\"pin\":\r\n  \"«hunter22»\"}", "\npin:\t«hunter22»\n",
}

var longWord = regexp.MustCompile(`[[:alnum:]]{3,}`)

// assertMasked checks that no part of a secret leaves an escaped text, if the text without escapes is masked.
func assertMasked(t *testing.T, s *Scanner, name string, write func(string) string, marked string) (isTested bool) {
	before, rest, _ := strings.Cut(marked, "«")
	secret, after, _ := strings.Cut(rest, "»")
	// No writer escapes a letter or a digit.
	words := longWord.FindAllString(secret, -1)
	isHidden := func(masked string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return strings.Contains(masked, word) })
	}
	if masked, _ := s.Mask(before + secret + after); !isHidden(masked) {
		return false
	}

	written := write(before + secret + after)
	masked, _ := s.Mask(written)
	assert.True(t, isHidden(masked), "%s: %s became %s", name, written, masked)
	// The counter runs after masking, and any match of its own is a violation.
	assert.Zero(t, s.Find(masked), "%s: %s became %s", name, written, masked)
	if isJSON(written) {
		assert.True(t, isJSON(masked), "%s: %s became %s", name, written, masked)
	}
	return true
}

func TestNoEscapeOfARealProgramHidesAValue(t *testing.T) {
	s, tested := scanner(t, Rules{}), 0
	for _, w := range writers(t) {
		inJSON := func(text string) string { return asJSON(t, w.write(text)) }
		for char, spelling := range w.Escapes {
			for _, text := range secretsInText {
				// HAProxy's #01 before the digit 2 is also rsyslog's #012.
				if joined := w.write(char + strings.TrimPrefix(text, "«")); escapeAt(joined, 0).end > len(spelling) && w.Name == "HAProxy" {
					continue
				}
				if assertMasked(t, s, w.Name, w.write, "a "+char+text+char+" z") {
					tested++
				}
				assertMasked(t, s, w.Name+" in JSON", inJSON, "a "+char+text+char+" z")
			}
		}
	}
	assert.Greater(t, tested, 15_000)
}

// An application's JSON often passes through a web server or a log daemon, or is quoted by another program.
func TestTwoProgramsInARowHideNoValue(t *testing.T) {
	s, all := scanner(t, Rules{}), writers(t)
	for _, first := range all {
		for _, second := range all {
			// HAProxy escapes a part of these escapes: it writes &#34; as &#2334;, which is another entity.
			if strings.ContainsAny(first.write("'\x1b"), "#{") && second.Name == "HAProxy" {
				continue
			}
			write := func(text string) string { return second.write(first.write(text)) }
			for _, text := range secretsInText {
				for _, char := range []string{"\n", `"`, ">", "€"} {
					assertMasked(t, s, first.Name+", then "+second.Name, write, "a "+char+text+char+" z")
				}
			}
		}
	}
}

func TestEscapesStayAsTheyAre(t *testing.T) {
	s := scanner(t, Rules{})
	for sent, arrives := range map[string]string{
		`"{\x22pin\x22:\x22a\x5C\x22b\x22,\x22to\x22:\x22kim@example.org\x22}"`: `"{\x22pin\x22:\x22****\x22,\x22to\x22:\x22****\x22}"`,
		`{"q":"pin\u003da\u0026b\u003d\u00274111111111111111\u0027"}`:           `{"q":"pin\u003d****\u0026b\u003d\u0027****\u0027"}`,
		`{"log":"{\u0022pin\u0022:\u0022a\\\u0022b\u0022,\u0022a\u0022:1}"}`:    `{"log":"{\u0022pin\u0022:\u0022****\u0022,\u0022a\u0022:1}"}`,
		`a#0124111111111111111#011b \0124111111111111111 ^A4111111111111111`:    `a#012****#011b \012**** ^A****`,
		`1,"{""pin"":""a\""b c"",""n"":1,""Pin"":737,""pin"":""""}",2`:          `1,"{""pin"":""****"",""n"":1,""Pin"":null,""pin"":""""}",2`,
		`VALUES ('{''pin'': ''a b'', ''n'': 1}')`:                               `VALUES ('{''pin'': ''****'', ''n'': 1}')`,
		`msg=pin\=a kim\@example\.org 5555\-5555\-5555\-4444`:                   `msg=pin\=**** **** ****`,
		`%5Cu00224111111111111111 %E94111111111111111 %u20AC4111111111111111`:   `%5Cu0022**** %E9**** %u20AC****`,
	} {
		masked, _ := s.Mask(sent)
		assert.Equal(t, arrives, masked)
	}
}

func TestWhatOnlyLooksLikeAnEscapeIsMaskedAsItStands(t *testing.T) {
	s := scanner(t, Rules{Custom: []Custom{{"order", `ORD#[0-9]{6}`}}})
	for sent, arrives := range map[string]string{
		`CORP\admin@example.org`:              `CORP\****`,
		`C:\api_key=a`:                        `C:\api_key=****`,
		"ssn #012-34-5678, ORD#012345":        "ssn #****, ****",
		`pin='a\x27b' pin=a\x20b`:             `pin='****' pin=****`,
		`^\u00224111111111111111`:             `^\u0022****`,
		"card #2223000048400011":              "card #****",
		"pin=Admin#007b pin=a^Ib":             "pin=**** pin=****",
		"<pin>a&lt;b</pin> pin='a&#39;b' z=1": "<pin>****</pin> pin='****' z=1",
	} {
		masked, _ := s.Mask(sent)
		assert.Equal(t, arrives, masked)
	}
}
