package scan

import "strings"

var (
	// After a letter from a to f, digits are probably part of a hexadecimal ID. B also starts a card's magnetic track.
	card               = matcher{triggers: []trigger{{except(digits + "abcdefACDEF"), "23456", digit}}, around: aroundCard, find: plainCards.find}
	formCard           = matcher{triggers: card.triggers, around: layout{4: oneOf("+")}, find: formCards.find}
	ssn                = matcher{triggers: []trigger{{digit, "-", digit}}, around: aroundSSN, find: findSSN}
	iban               = matcher{triggers: []trigger{{upper, digits, digit}}, find: findIBAN}
	internationalPhone = matcher{triggers: []trigger{{oneOf("+"), "123456789", anyByte}}, find: findInternationalPhone}
	northAmericanPhone = matcher{triggers: []trigger{{digit, "-.)", oneOf(digits + " ")}}, around: aroundArea, find: findNorthAmericanPhone}

	aroundCard = layout{2: digit, 3: digit, 5: digit}
	aroundSSN  = layout{-4: except(alnums), -3: digit, -2: digit, 2: digit, 3: oneOf("-")}
	aroundArea = layout{-4: except(alnums), -3: oneOf("23456789"), -2: digit, 2: digit, 3: digit}

	plainCards = cardLayouts{
		long: []string{"################", "#### #### #### ####", "####-####-####-####"},
		short: []string{
			"###############", "#### ###### #####", "####-######-#####",
			"##############", "#### ###### ####", "####-######-####",
		},
	}
	// A form encodes a space as a plus sign.
	formCards = cardLayouts{long: []string{"####+####+####+####"}, short: []string{"####+######+#####", "####+######+####"}}

	phoneSeparator = oneOf(" .-()")
	// The countries of the IBAN registry, by the length of their numbers.
	ibanCountries = [...]string{
		15: "NO", 16: "BE", 18: "DK FI FK FO GL NL SD", 19: "MK SI", 20: "AT BA EE KZ LT LU MN XK", 21: "CH HR LI LV",
		22: "BG BH CR DE GB GE IE ME RS VA", 23: "AE GI IL IQ OM SO TL", 24: "AD CZ ES MD PK RO SA SE SK TN VG",
		25: "LY PT ST", 26: "IS TR", 27: "BI DJ FR GR IT MC MR SM", 28: "AL AZ BY CY DO GT HN HU LB NI PL SV",
		29: "BR EG PS QA UA", 30: "JO KW MU YE", 31: "MT SC", 32: "LC", 33: "RU",
	}
)

// layoutEnd returns the end of the first layout that the text has at i with no digit after it, or 0. A # is any digit.
func layoutEnd(text string, i int, layouts ...string) int {
	for _, layout := range layouts {
		n := 0
		for ; n < len(layout); n++ {
			if c := at(text, i+n); layout[n] == '#' && !digit[c] || layout[n] != '#' && layout[n] != c {
				break
			}
		}
		if n == len(layout) && !digit[at(text, i+n)] {
			return i + n
		}
	}
	return 0
}

// continuesNumber reports whether a separator joins more digits to either side.
func continuesNumber(text string, start, end int, separator byte) bool {
	return at(text, start-1) == separator && digit[at(text, start-2)] || at(text, end) == separator && digit[at(text, end+1)]
}

// cardLayouts has the ways to write 16 digits, and 14 or 15.
type cardLayouts struct{ long, short []string }

func (c cardLayouts) ofIssuer(first, second byte) []string {
	among := func(seconds string) bool { return strings.IndexByte(seconds, second) >= 0 }
	switch {
	case first == '3' && among("04678"):
		return c.short
	case first == '4', first == '5' && among("12345"), first == '2' && among("234567"),
		first == '3' && among("5"), first == '6' && among("0245"):
		return c.long
	default:
		return nil
	}
}

func (c cardLayouts) find(text string, i int) (start, end int, ok bool) {
	if !digit[at(text, i+3)] || !digit[at(text, i+13)] || at(text, i-1) == 'B' && at(text, i-2) != '%' {
		return 0, 0, false
	}
	end = layoutEnd(text, i, c.ofIssuer(text[i], text[i+1])...)
	isFraction := at(text, i-1) == '.' && digit[at(text, i-2)] && digit[text[i+4]]
	if end == 0 || isFraction || letter[at(text, end)] || !passesLuhn(text[i:end]) {
		return 0, 0, false
	}
	// Four digits before a card can pass the check with its first three groups, which would leave the last.
	if next := layoutEnd(text, i+5, c.long...); next != 0 && passesLuhn(text[i+5:next]) {
		end = next
	}
	return i, end, true
}

func passesLuhn(number string) bool {
	sum, doubles := 0, false
	for i := len(number) - 1; i >= 0; i-- {
		if !digit[number[i]] {
			continue
		}
		n := int(number[i] - '0')
		if doubles {
			n = 2*n%10 + n/5
		}
		sum, doubles = sum+n, !doubles
	}
	return sum%10 == 0
}

func findSSN(text string, dash int) (start, end int, ok bool) {
	i := dash - 3
	if alnum[at(text, i-1)] || at(text, i) == '9' {
		return 0, 0, false
	}
	if end = layoutEnd(text, i, "###-##-####"); end == 0 || letter[at(text, end)] || continuesNumber(text, i, end, '-') {
		return 0, 0, false
	}
	area, group, serial := text[i:i+3], text[i+4:i+6], text[i+7:end]
	return i, end, area != "000" && area != "666" && group != "00" && serial != "0000"
}

func findIBAN(text string, i int) (start, end int, ok bool) {
	if start = i - 2; !upper[at(text, start)] || alnum[at(text, start-1)] || !digit[at(text, i+1)] {
		return 0, 0, false
	}
	compact := make([]byte, 0, len(ibanCountries))
	for end = start; len(compact) < len(ibanCountries)-1 && (upper[at(text, end)] || digit[at(text, end)]); {
		compact = append(compact, text[end])
		if end++; !alnum[at(text, end)] && strings.Contains(ibanCountries[len(compact)], text[start:i]) {
			return start, end, passesMod97(compact)
		}
		if at(text, end) == ' ' && len(compact)%4 == 0 {
			end++
		}
	}
	return 0, 0, false
}

func passesMod97(compact []byte) bool {
	rest := 0
	for i := range compact {
		// The country and the check digits count last.
		if c := compact[(i+4)%len(compact)]; digit[c] {
			rest = (rest*10 + int(c-'0')) % 97
		} else {
			rest = (rest*100 + int(c-'A') + 10) % 97
		}
	}
	return rest == 1
}

func findInternationalPhone(text string, i int) (start, end int, ok bool) {
	// With fewer digits, a time zone and a year would match. E.164 allows no more.
	const minDigits, maxDigits = 10, 15
	if alnum[at(text, i-2)] {
		return 0, 0, false
	}
	count := 0
	for group := i; digit[at(text, group)] && (count == 0 || group <= end+2); group = phoneSeparator.skip(text, end) {
		next := digit.skip(text, group)
		if count+next-group > maxDigits {
			break
		}
		count, end = count+next-group, next
		// After a whole number without separators, or a North American one, further digits are something else.
		if count >= minDigits && group == i || count > minDigits && text[i] == '1' {
			break
		}
	}
	if count < minDigits {
		return 0, 0, false
	}
	isDecimal := decimal.skip(text[:end], i) == end && strings.Count(text[i:end], ".") == 1
	return i - 1, end, !isDecimal
}

func findNorthAmericanPhone(text string, afterArea int) (start, end int, ok bool) {
	i := afterArea - 3
	if alnum[at(text, i-1)] || at(text, i) < '2' {
		return 0, 0, false
	}
	switch separator := text[afterArea]; separator {
	case ')':
		end = layoutEnd(text, i-1, "(###) ###-####", "(###)###-####")
		return i - 1, end, end != 0
	case '-', '.':
		start, end = i, layoutEnd(text, i, "###-###-####", "###.###.####")
		for _, country := range [...]string{"1-", "001-"} {
			if end != 0 && strings.HasSuffix(text[:i], country) {
				start = i - len(country)
			}
		}
		return start, end, end != 0 && !alnum[at(text, start-1)] && !hexDigit[at(text, end)] &&
			!continuesNumber(text, start, end, separator)
	default:
		return 0, 0, false
	}
}
