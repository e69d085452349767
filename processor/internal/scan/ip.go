package scan

import (
	"net/netip"
	"strings"
)

var (
	ipv4       = matcher{triggers: []trigger{{digit, ".", digit}}, find: findIPv4}
	ipv6       = matcher{triggers: []trigger{{hexDigit, ":", ipv6Byte}}, find: findIPv6}
	afterLabel = oneOf(`=: "\`)
	ipv6Byte   = oneOf(digits + hexOnly + ":")
)

func identifiesHost(text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && !address.IsLoopback() && !address.IsUnspecified()
}

func findIPv4(text string, dot int) (start, end int, ok bool) {
	start, end = digit.skipBack(text, dot), dot
	parts := 1
	for ; at(text, end) == '.' && digit[at(text, end+1)]; parts++ {
		end = digit.skip(text, end+1)
	}
	if parts != 4 || letter[at(text, start-1)] || letter[at(text, end)] {
		return 0, end, false
	}
	return start, end, !isVersion(text, start) && identifiesHost(text[start:end])
}

// isVersion recognises Chrome/120.0.0.0, rv:1.9.0.19 and Version=4.0.0.0.
func isVersion(text string, start int) bool {
	label := text[:afterLabel.skipBack(text, start)]
	return at(text, start-1) == '/' && upper[text[letter.skipBack(text, start-1)]] ||
		strings.HasSuffix(label, "ersion") || strings.HasSuffix(label, " rv")
}

func findIPv6(text string, colon int) (start, end int, ok bool) {
	const groups = 8
	// An address of a host starts with four digits, unlike a time of day or a MAC address.
	if start = hexDigit.skipBack(text, colon); colon-start != 4 || alnum[at(text, start-1)] {
		return 0, 0, false
	}
	end = ipv6Byte.skip(text, colon)
	address := text[start:end]
	if !strings.HasSuffix(address, "::") {
		address = strings.TrimSuffix(address, ":")
	}
	last := strings.LastIndexByte(address, ':')
	if hasPort := strings.Count(address, ":") == groups || len(address)-last > len(":ffff"); hasPort {
		address = address[:last]
	}
	isComplete := strings.Contains(address, "::") || strings.Count(address, ":") == groups-1
	if !isComplete || alnum[at(text, start+len(address))] || !strings.ContainsAny(address, digits) || !identifiesHost(address) {
		return 0, end, false
	}
	return start, start + len(address), true
}
