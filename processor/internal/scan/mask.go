package scan

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	// Placeholder replaces a value that is not hashed.
	Placeholder = "****"
	hashPrefix  = "hmac_"
	hashBytes   = 16
	hashLength  = len(hashPrefix) + 2*hashBytes
	// Masking a value can reveal another that touched it, so the result is scanned again.
	maxPasses = 4
)

// Find returns the patterns that occur in the text.
func (s *Scanner) Find(text string) (patterns Set) {
	for _, m := range s.find(text) {
		patterns |= m.patterns
	}
	return patterns
}

// Mask replaces every match. A JSON object or array stays valid.
func (s *Scanner) Mask(text string) (masked string, patterns Set) {
	for range maxPasses {
		found := s.find(text)
		if len(found) == 0 {
			break
		}
		var out strings.Builder
		out.Grow(len(text))
		copied := 0
		for _, m := range found {
			out.WriteString(text[copied:m.start])
			out.WriteString(s.replacement(text, m))
			copied, patterns = m.end, patterns|m.patterns
		}
		out.WriteString(text[copied:])
		if s.areIsolated(text, found) {
			return out.String(), patterns
		}
		text = out.String()
	}
	return text, patterns
}

// MaskWhole replaces the value of a field for which Key returned these patterns.
func (s *Scanner) MaskWhole(text string, patterns Set) (string, Set) {
	whole := match{end: len(text), patterns: patterns}
	if isMasked(text, whole) {
		return text, 0
	}
	return s.replacement(text, whole), patterns
}

// Overwrite masks binary data in place. It keeps the length, on which the data's format may depend.
func (s *Scanner) Overwrite(data []byte) (patterns Set) {
	for _, m := range s.find(string(data)) {
		patterns |= m.patterns
		for i := m.start; i < m.end; i++ {
			data[i] = '*'
		}
	}
	return patterns
}

func (s *Scanner) replacement(text string, m match) string {
	if m.isNumber {
		return "null"
	}
	if m.patterns&^s.hashed != 0 {
		return Placeholder
	}
	// Records can be joined only if each spelling of a value has the same hash.
	plain := unescape(text[m.start:m.end])
	mac := hmac.New(sha256.New, s.hashKey)
	mac.Write([]byte(strings.ToLower(plain)))
	return hashPrefix + hex.EncodeToString(mac.Sum(nil)[:hashBytes])
}

// isMasked reports whether a match lies within a replacement, as when a gateway scans what an agent has masked.
func isMasked(text string, m match) bool {
	if strings.Trim(text[m.start:m.end], "*") == "" {
		return true
	}
	for start := max(0, m.end-hashLength); start <= m.start && start+hashLength <= len(text); start++ {
		hash := text[start : start+hashLength]
		if strings.HasPrefix(hash, hashPrefix) && hexDigit.skip(hash, len(hashPrefix)) == hashLength {
			return true
		}
	}
	return false
}
