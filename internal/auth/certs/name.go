package certs

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// A relativeNameSET is a part of a name that others stand above, such as CN=duke. package asn1
// knows a SET by the end of the type's name.
type relativeNameSET []attribute

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// keywords are the kinds of attributes that have a name in RFC 2253.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// texts are the kinds of strings that Java prints as text. It takes the bytes of all of them for
// UTF-8.
var texts = []int{asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString}

// DistinguishedName returns a name of X.509, given in DER, as Java's X500Principal.getName has it
// (RFC 2253): ACLs and super.users name clients so, and are compared letter by letter.
func DistinguishedName(der []byte) (string, error) {
	var parts []relativeNameSET
	if rest, err := asn1.Unmarshal(der, &parts); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("the subject of the certificate is not a valid X.509 name: %w", err)
	}
	slices.Reverse(parts)
	var out []string
	for _, part := range parts {
		var attributes []string
		for _, a := range part {
			attributes = append(attributes, a.String())
		}
		out = append(out, strings.Join(attributes, "+"))
	}
	return strings.Join(out, ","), nil
}

// String returns keyword=text, or, if one of them is not to be had, oid=#hex of the DER.
func (a attribute) String() string {
	oid := a.Type.String()
	keyword, ok := keywords[oid]
	if !ok {
		keyword = oid
	}
	if !ok || a.Value.Class != asn1.ClassUniversal || !slices.Contains(texts, a.Value.Tag) {
		return fmt.Sprintf("%s=#%x", keyword, a.Value.FullBytes)
	}
	return keyword + "=" + escape([]rune(string(a.Value.Bytes)))
}

func escape(text []rune) string {
	blank := func(r rune) bool { return r == ' ' || r == '\r' }
	first, last := slices.IndexFunc(text, func(r rune) bool { return !blank(r) }), len(text)-1
	for last >= 0 && blank(text[last]) {
		last--
	}
	if first < 0 {
		first = len(text)
	}
	var out strings.Builder
	for i, r := range text {
		switch {
		case r == 0:
			out.WriteString(`\00`)
			continue
		case i < first || i > last || strings.ContainsRune(`,=+<>#;"\`, r):
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}
