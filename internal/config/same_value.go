package config

import "slices"

// SameValue reports whether two texts are the same value of k, as 0.5 and 0.50 are. The order of a
// list does not count. Texts that are no valid values are compared as they are.
func (k *Key) SameValue(a, b string) bool {
	x, errX := k.parseType(a)
	y, errY := k.parseType(b)
	if errX != nil || errY != nil {
		return a == b
	}
	slices.Sort(x.list)
	slices.Sort(y.list)
	return x.text == y.text || k.Type == List && slices.Equal(x.list, y.list)
}

// Canonical returns the one spelling of a value of k, such as "true" for " True". If text is no
// valid value, the error is an *InvalidError.
func (k *Key) Canonical(text string) (string, error) {
	v, err := k.parse(text)
	return v.text, err
}
