package sensitivedataprocessor

import (
	"encoding/json"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/confmap"

	"muster.example/sensitivedataprocessor/internal/scan"
)

func parse(t *testing.T, yaml string) *Config {
	retrieved, err := confmap.NewRetrievedFromYAML([]byte(yaml))
	require.NoError(t, err)
	settings, err := retrieved.AsConf()
	require.NoError(t, err)
	cfg := NewFactory().CreateDefaultConfig().(*Config)
	require.NoError(t, settings.Unmarshal(cfg))
	return cfg
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func readmeConfig(t *testing.T) *Config {
	_, rest, _ := strings.Cut(read(t, "README.md"), "  sensitive_data:\n")
	yaml, _, _ := strings.Cut(rest, "```")
	return parse(t, strings.ReplaceAll(yaml, "${env:PSEUDONYM_KEY}", ""))
}

func expandZeros(page string) string {
	return regexp.MustCompile(`0\{\d+\}`).ReplaceAllStringFunc(page, func(zeros string) string {
		count, _ := strconv.Atoi(zeros[2 : len(zeros)-1])
		return strings.Repeat("0", count)
	})
}

// spellings returns what a page's tables say is sent, with what arrives.
func spellings(page string) map[string]string {
	rows := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\|[^|\n]+\\| `([^`]+)` \\| (?:`([^`]+)`)?").FindAllStringSubmatch(expandZeros(page), -1) {
		if rows[row[1]] = row[2]; row[2] == "" {
			rows[row[1]] = row[1]
		}
	}
	return rows
}

// recorded reads lines with what is sent and what arrives.
func recorded(t *testing.T, path string) map[string]string {
	rows := map[string]string{}
	for line := range strings.Lines(expandZeros(read(t, path))) {
		var row [2]string
		require.NoError(t, json.Unmarshal([]byte(line), &row))
		rows[row[0]] = row[1]
	}
	return rows
}

func assertSpellings(t *testing.T, cfg *Config, rows map[string]string) {
	scanner, err := scan.New(cfg.rules())
	require.NoError(t, err)
	for sent, expected := range rows {
		masked, _ := scanner.Mask(sent)
		assert.Equal(t, expected, masked, sent)
		assert.Equal(t, sent != expected, scanner.Find(sent) != 0, sent)
		assert.Zero(t, scanner.Find(masked), sent)
	}
}

func TestSpellingsOfTheReadme(t *testing.T) {
	rows := spellings(read(t, "README.md"))
	require.Len(t, rows, 56)
	assertSpellings(t, readmeConfig(t), rows)
}

func TestSpellingsOfTheStockEngine(t *testing.T) {
	rows := recorded(t, "testdata/stock.jsonl")
	require.Len(t, rows, 82)
	assertSpellings(t, parse(t, `{patterns: [email, card, token, us-ssn], keys: [pin, "*secret*"],
  allow: {keys: [message_id], values: ['[^@]+@mq[0-9]+\.example\.com']}}`), rows)
}

// The texts are the output of Node.js, Go, Rust, Python and Java.
func TestPrintedObjectsLoseTheWholeSecret(t *testing.T) {
	rows, inJSON := recorded(t, "testdata/printed.jsonl"), map[string]string{}
	wrap := func(text string) string {
		var out strings.Builder
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		require.NoError(t, encoder.Encode(map[string]string{"message": text}))
		return out.String()
	}
	for sent, arrives := range rows {
		inJSON[wrap(sent)] = wrap(arrives)
	}
	for _, yaml := range []string{"keys: [password]", "patterns: [credentials]", "{keys: [password], matcher_version: 1}"} {
		assertSpellings(t, parse(t, yaml), rows)
		assertSpellings(t, parse(t, yaml), inJSON)
	}
}

func TestAnAllowedKeyWinsOverKeysInAPrintedObject(t *testing.T) {
	assertSpellings(t, parse(t, `{keys: ["*secret*"], allow: {keys: [secretName]}}`), map[string]string{
		"{ secretName: 'a', secret: 'b' }": "{ secretName: 'a', secret: '****' }",
	})
}

func TestWhichAddressesAConfigMasks(t *testing.T) {
	const sent = "192.0.2.7 10.0.1.5 fd00::7 a-2.13.4.2.jar"
	for yaml, arrives := range map[string]string{
		"{patterns: [ip]}":                     "**** 10.0.1.5 fd00::7 a-2.13.4.2.jar",
		"{patterns: [ip], matcher_version: 1}": "**** **** **** a-****.jar",
		"{patterns: [private-ip], custom_patterns: [{name: private-ip, regex: '(?P<fallback>jar)'}]}": "192.0.2.7 **** **** a-2.13.4.2.jar",
		"{patterns: [later], custom_patterns: [{name: later, regex: '(?P<fallback>jar)'}]}":           "192.0.2.7 10.0.1.5 fd00::7 a-2.13.4.2.****",
	} {
		assertSpellings(t, parse(t, yaml), map[string]string{sent: arrives})
	}
}

func TestAnEarlierMatcherVersionLeavesFormsAsItDid(t *testing.T) {
	sent := "card=4111+1111+1111+1111&token=" + strings.Repeat("0", 16)
	for version, arrives := range map[string]string{"1": sent, "2": sent, "3": "card=****&token=****", "4": "card=****&token=****"} {
		assertSpellings(t, parse(t, "{patterns: [card, token], matcher_version: "+version+"}"), map[string]string{sent: arrives})
	}
}

func TestValidate(t *testing.T) {
	require.NoError(t, readmeConfig(t).Validate())
	for yaml, expected := range map[string]string{
		"{}":                            "nothing to look for",
		"action: drop":                  "use mask or count",
		"patterns: [mail]":              "choose from [card credentials email",
		"patterns: [ip, ip]":            `two patterns are named "ip"`,
		"keys: ['']":                    "is empty",
		"custom_patterns: [{regex: a}]": "invalid pattern name",
		"custom_patterns: [{name: a, regex: '('}]":  "missing closing )",
		"custom_patterns: [{name: a, regex: 'b*'}]": "matches empty text",
		"{keys: [a], allow: {values: ['(']}}":       "allowed value 1",
		"{keys: [a], hash: {patterns: [email]}}":    "not in use",
	} {
		assert.ErrorContains(t, parse(t, yaml).Validate(), expected, yaml)
	}
}
