package scan

import (
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	planted = []string{
		"kim@example.org", "zoë.o'neil@example.com", "4111111111111111", "5555-5555-5555-4444", "AKIA" + strings.Repeat("0", 16),
		"DE89370400440532013000", "078-05-1120", "+442079460958", "415-555-0132", "192.0.2.7", "2001:db8::7", "3782+822463+10005",
	}
	clean = []string{
		"", "http://orders:8080", "@timestamp", "java.base@21.0.2/java.util.List", "2026-03-04T10:11:12.000Z", "100% done",
		`C:\temp`, "用户", "getty@tty1.service", "id4111111111111112", "a=b", "\x1b[32m", `say "no"`,
	}
	nearMatches = []string{
		"a@", "@a.", "a.", "4111 ", "4", "eyJ", "eyJ00000000.", "Bearer ", "bearer a", `\`, "%25", "1.", "abcd:", "+1 ", "DE89 ",
		"://a:", "a@b.svc:", `pin="`, `"pin":[`, `a":`, "-----BEGIN ", "npm_", "a=", " :", "a@b.cc ", "\x1b[1",
		"pin=)", "pin=a;A ", `'pin':a`, " pin:a", "{pin:", "pin=(", "pin: [", `pin=("`, ", pin=a", "pin: a ", "pin:`a ", "--pin ", `--pin "`,
		"('pin','", "]]></pin>", "name:pin value:", "pin: <Buffer ", "{a=1,pin=a&", "value", "(pin=a)",
		"4111+", "token=", "token=a.b", "&code=1:", "token = '", "token=1|",
		`\x22`, `\x5C`, `\u0022pin\u0022:`, `\u{`, `\xe2\x82`, "#012", "#22", "&amp;", "&a", "^A", `pin="\\"a`, `\u0026#`,
	}
)

func scanner(t testing.TB, rules Rules) *Scanner {
	rules.Patterns, rules.Keys = BuiltIns(), []string{"pin"}
	s, err := New(rules)
	require.NoError(t, err)
	return s
}

func asJSON(t testing.TB, text string) string {
	encoded, err := json.Marshal(map[string]any{"a": 1, "log": text, "z": "kept"})
	require.NoError(t, err)
	return string(encoded)
}

func TestOnlyThePlantedValueChanges(t *testing.T) {
	s, random := scanner(t, Rules{}), rand.New(rand.NewPCG(1, 1))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	gap := func() string { return pick(", ", ",", "\n", "\t", `"`, "<", "|", ";", "&") }
	encodings := []func(string) string{
		func(text string) string { return text },
		func(text string) string { return asJSON(t, text) },
		func(text string) string { return asJSON(t, asJSON(t, text)) },
		func(text string) string {
			return strings.NewReplacer("+", "%20", "%2A", "*").Replace(url.QueryEscape(text))
		},
	}
	for range 5000 {
		before, value, after := pick(clean...)+gap(), pick(planted...), gap()+pick(clean...)
		for _, encode := range encodings {
			masked, _ := s.Mask(encode(before + value + after))
			require.Equal(t, encode(before+Placeholder+after), masked, value)
			require.Zero(t, s.Find(masked), masked)
		}
	}
}

func TestAnAllowedValueDoesNotExemptAKey(t *testing.T) {
	masked, _ := scanner(t, Rules{AllowedValues: []string{`.*@mq`}}).MaskWhole("amqp://app:a@mq", 1)
	assert.Equal(t, Placeholder, masked)
}

func TestEveryTriggerHasABit(t *testing.T) {
	s := scanner(t, Rules{AllowedKeys: []string{"id"}})
	assert.LessOrEqual(t, len(s.triggers.matchers), 64)
	assert.LessOrEqual(t, len(s.matchers), maxMatchers)
}

func TestAStrayQuoteAfterAKeyHidesNoLaterValue(t *testing.T) {
	masked, _ := scanner(t, Rules{}).Mask(`bad pin: "a, sent pin="hunter22"`)
	assert.NotContains(t, masked, "hunter22")
}

func TestLatin1(t *testing.T) {
	masked, _ := scanner(t, Rules{}).Mask("to jos\xe9@example.org")
	assert.Equal(t, "to ****", masked)
}

func TestACustomPatternCannotBreakJSON(t *testing.T) {
	masked, _ := scanner(t, Rules{Custom: []Custom{{"phrase", `phrase\W+\w+`}}}).Mask(`{"phrase":"hunter22","a":1}`)
	assert.Equal(t, `{"****":"****","a":1}`, masked)
}

func TestACustomPatternKeepsItsPlaceAndWinsOverABuiltInOne(t *testing.T) {
	s, err := New(Rules{Patterns: []string{"ip", "email"}, Custom: []Custom{{"last", "x"}, {"ip", `IP-\d`}}})
	require.NoError(t, err)
	assert.Equal(t, []string{"ip", "email", "last"}, s.Patterns())
	masked, _ := s.Mask("IP-1 192.0.2.7")
	assert.Equal(t, "**** 192.0.2.7", masked)
}

func TestThePrefilterHidesNoMatch(t *testing.T) {
	for source, text := range map[string]string{
		`(?i)emp-\d{3}`: "eMp-123", `a(bc)?\d{0,3}`: "a", `(xy|\d{4})z`: "xyz", `(ab){0,2}[0-9a]{3}`: "a1a",
	} {
		masked, _ := scanner(t, Rules{Custom: []Custom{{"own", source}}}).Mask(text)
		assert.Equal(t, Placeholder, masked, source)
	}
}

func TestAHashJoinsSpellingsAndSurvivesASecondCollector(t *testing.T) {
	rules := Rules{Custom: []Custom{{"hex", `[0-9a-f]{8}`}}, Hashed: []string{"email"}, HashKey: cryptorand.Text()}
	s := scanner(t, rules)
	hash, _ := s.Mask("kim@example.org")
	assert.Regexp(t, `^hmac_[0-9a-f]{32}$`, hash)
	masked, _ := s.Mask("Kim%40example.org pin=" + hash + " 192.0.2.7")
	assert.Equal(t, hash+" pin="+hash+" ****", masked)

	rules.HashKey = cryptorand.Text()
	other, _ := scanner(t, rules).Mask("kim@example.org")
	assert.NotEqual(t, hash, other)
}

func FuzzMask(f *testing.F) {
	for _, seed := range slices.Concat(planted, clean, nearMatches, []string{`{"pin":[-1.5,"\u00e9"],"q":"pin='\\"}`}) {
		f.Add(seed)
	}
	s := scanner(f, Rules{Custom: []Custom{{"wide", `Q.{3}`}}})
	builtIn := scanner(f, Rules{})
	f.Fuzz(func(t *testing.T, text string) {
		for _, input := range []string{text, "[" + text + "]", asJSON(t, text)} {
			masked, found := s.Mask(input)
			require.Equal(t, found == 0, masked == input, input)
			if strings.IndexAny(input, "[{") == 0 && json.Valid([]byte(input)) {
				require.True(t, json.Valid([]byte(masked)), masked)
			}
		}
		masked, _ := builtIn.Mask(text)
		if builtIn.areIsolated(text, builtIn.find(text)) {
			require.Zero(t, builtIn.Find(masked), masked)
		}
		masked, _ = builtIn.Mask(asJSON(t, text))
		require.True(t, strings.HasPrefix(masked, `{"a":1,"log":"`) && strings.HasSuffix(masked, `","z":"kept"}`), masked)
		value := "\n" + planted[len(text)%len(planted)] + "\n"
		masked, _ = builtIn.Mask(text + value + text)
		require.NotContains(t, masked, value)
	})
}

func benchmark(b *testing.B, name, text string) {
	s := scanner(b, Rules{})
	b.Run(name, func(b *testing.B) {
		b.SetBytes(int64(len(text)))
		for b.Loop() {
			s.Mask(text)
		}
	})
}

func BenchmarkLogs(b *testing.B) {
	line := asJSON(b, strings.Repeat(strings.Join(clean, " "), 3))
	benchmark(b, "clean", line)
	benchmark(b, "matching", strings.Replace(line, "kept", planted[0], 1))

	object := `{"level":"info","ts":"2026-03-04T10:11:12Z","msg":"order accepted","order":81723,"tenant":"blue","path":"/api/v1/orders"}`
	frames := strings.Repeat("java.lang.IllegalStateException\n\tat com.example.Orders.accept(Orders.java:81)", 4)
	benchmark(b, "text", "2026-03-04T10:11:12.000Z INFO [main] c.e.OrderService - order 81723 accepted for tenant blue in 12 ms")
	benchmark(b, "access", `- - - [04/Mar/2026:10:11:12 +0000] "GET /orders?page=2&q=red%20shoes HTTP/1.1" 200 5123 "-" "Mozilla/5.0 (X11)"`)
	benchmark(b, "JSON", object)
	benchmark(b, "JSON in JSON", asJSON(b, object))
	benchmark(b, "stack in JSON", asJSON(b, frames))
	benchmark(b, "JSON in nginx", strings.ReplaceAll(object, `"`, `\x22`))
	benchmark(b, "stack in rsyslog", strings.ReplaceAll(frames, "\n\t", "#012#011"))
}

func BenchmarkNearMatches(b *testing.B) {
	for _, unit := range nearMatches {
		for _, size := range []int{64 << 10, 4 << 20} {
			benchmark(b, fmt.Sprintf("%q/%d", unit, size), strings.Repeat(unit, size/len(unit)))
		}
	}
}
