package scan

import (
	"net/netip"
	"slices"
	"strings"
)

// addresses is a set of kinds of IP address.
type addresses uint8

const (
	public addresses = 1 << iota
	private
	// Netmasks, multicast groups and the versions that only isLikelyVersion recognises.
	lookAlike
)

var (
	afterLabel            = oneOf(`=: "\`)
	beforeVersion         = afterLabel.with("'/(")
	ipv6Byte              = oneOf(digits + hexOnly + ":")
	beforeIPv4, afterIPv4 = oneOf("\x00 \"=[("), oneOf("\x00 \":,])")
	hostByte              = oneOf(alnums + "_.:[]+-")
	constantName          = oneOf(uppers + "_")
	carrierNAT            = netip.MustParsePrefix("100.64.0.0/10")

	versionLabels   = []string{"version", "ver", "jar", "openresty", "zlib"}
	versionSuffixes = []string{".jar", ".dll", ".gem", ".nupkg", ".Final", ".RELEASE", "-SNAPSHOT", "-microsoft", "/lib/"}
	// Fields that have a version, or that tell the series of one server from those of another.
	addressKeepers = newNames([]string{"*version", "service.instance.id", "instance", "server.address", "net.host.name"})
)

func (wanted addresses) matchers() []matcher {
	return []matcher{
		{triggers: []trigger{{digit, ".", digit}}, around: layout{2: decimal, 3: decimal, 4: decimal, 5: decimal}, find: wanted.findIPv4},
		{triggers: []trigger{{hexDigit, ":", ipv6Byte}}, around: layout{-4: hexDigit, -3: hexDigit, -2: hexDigit}, find: wanted.findIPv6},
	}
}

func kindOf(text string) addresses {
	switch address, err := netip.ParseAddr(text); {
	case err != nil || address.IsLoopback() || address.IsUnspecified():
		return 0
	case address.IsPrivate() || address.IsLinkLocalUnicast() || carrierNAT.Contains(address):
		return private
	case address.IsMulticast() || strings.HasPrefix(text, "255.") || strings.HasPrefix(text, "0."):
		return lookAlike
	default:
		return public
	}
}

func (wanted addresses) findIPv4(text string, dot int) (start, end int, ok bool) {
	start, end = digit.skipBack(text, dot), dot
	parts := 1
	for ; at(text, end) == '.' && digit[at(text, end+1)]; parts++ {
		end = digit.skip(text, end+1)
	}
	if parts != 4 || letter[at(text, start-1)] || letter[at(text, end)] || isVersion(text, start) {
		return 0, end, false
	}
	return start, end, wanted&kindOf(text[start:end]) != 0 && (wanted&lookAlike != 0 || !isLikelyVersion(text, start, end))
}

// isVersion recognises Chrome/120.0.0.0, rv:1.9.0.19 and Version=4.0.0.0, but not HIER_DIRECT/192.0.2.7 or /Users/192.0.2.7.
func isVersion(text string, start int) bool {
	const longestAcronym = 4
	if slash := start - 1; at(text, slash) == '/' {
		product := letter.skipBack(text, slash)
		return upper[text[product]] && at(text, product-1) != '/' && slash-constantName.skipBack(text, slash) <= longestAcronym
	}
	label := text[:afterLabel.skipBack(text, start)]
	return strings.HasSuffix(label, "ersion") || strings.HasSuffix(label, " rv")
}

// isLikelyVersion recognises the versions of packages, such as a-2.13.4.2.jar, 17.0.8.1+1, amd64~~6.1.1.0 and 19.3.0.0.
func isLikelyVersion(text string, start, end int) bool {
	// A major version has one or two digits.
	if digit.skip(text, start)-start > 2 {
		return false
	}
	labelEnd := beforeVersion.skipBack(text, start)
	label := text[letter.skipBack(text, labelEnd):labelEnd]
	isWindowsPackage := at(text, start-1) == '~' && at(text, end) != '~' && strings.Count(text[max(0, start-len("~amd64~en-US~")):start], "~") > 2
	return isWindowsPackage || strings.HasSuffix(text[:end], ".0.0") || at(text, start-1) == ' ' && at(text, end) == '+' && digit[at(text, end+1)] ||
		slices.ContainsFunc(versionLabels, func(known string) bool { return strings.EqualFold(label, known) }) ||
		at(text, start-1) != '/' && slices.ContainsFunc(versionSuffixes, func(suffix string) bool { return strings.HasPrefix(text[end:], suffix) })
}

func (wanted addresses) findIPv6(text string, colon int) (start, end int, ok bool) {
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
	if !isComplete || alnum[at(text, start+len(address))] || !strings.ContainsAny(address, digits) || wanted&kindOf(address) == 0 {
		return 0, end, false
	}
	return start, start + len(address), true
}
