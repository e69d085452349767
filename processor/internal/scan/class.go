package scan

const (
	digits  = "0123456789"
	lowers  = "abcdefghijklmnopqrstuvwxyz"
	uppers  = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	alnums  = digits + lowers + uppers
	hexOnly = "abcdefABCDEF"
)

// class is a set of bytes.
type class [256]bool

var (
	anyByte     = except("")
	digit       = oneOf(digits)
	upper       = oneOf(uppers)
	letter      = oneOf(lowers + uppers)
	alnum       = oneOf(alnums)
	hexDigit    = oneOf(digits + hexOnly)
	word        = oneOf(alnums + "_")
	base64URL   = oneOf(alnums + "_-")
	nameByte    = oneOf(alnums + "_.-")
	addressByte = oneOf(alnums + "_.@+-")
	blank       = oneOf(" \t")
	space       = oneOf(" \t\r\n")
	backslash   = oneOf(`\`)
)

func oneOf(members string) *class {
	var c class
	for _, b := range []byte(members) {
		c[b] = true
	}
	return &c
}

func except(members string) *class {
	c := oneOf(members)
	for b := range c {
		c[b] = !c[b]
	}
	return c
}

func (c *class) with(members string) *class {
	wider := *c
	for _, b := range []byte(members) {
		wider[b] = true
	}
	return &wider
}

// skip returns the end of the run of members that starts at i.
func (c *class) skip(text string, i int) int {
	for i < len(text) && c[text[i]] {
		i++
	}
	return i
}

// skipBack returns the start of the run of members that ends before i.
func (c *class) skipBack(text string, i int) int {
	for i > 0 && c[text[i-1]] {
		i--
	}
	return i
}

// at returns 0 outside the text.
func at(text string, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}
