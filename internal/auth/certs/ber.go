package certs

import (
	"bytes"
	"encoding/asn1"
	"errors"
)

// PKCS12 allows BER (RFC 7292, section 4), and Bouncy Castle and NSS write it. encoding/asn1 reads
// only DER. Source of the encodings: ITU-T X.690, section 8.

const (
	// maxBERDepth bounds the nesting of values. A key store has about ten levels.
	maxBERDepth = 32

	berConstructed = 0x20 // in the identifier octet
	berTagMask     = 0x1f // likewise; all ones start a tag number above 30, which no store has
	berIndefinite  = 0x80 // as the first length octet; more than that counts the length octets
)

var errBER = errors.New("invalid or truncated ASN.1")

// berToDER re-encodes the value at the start of ber with minimal, definite lengths, and with each
// OCTET STRING in one piece. The contents of strings stay as they are, so a MAC of them holds.
// depth is the number of values around this one.
func berToDER(ber []byte, depth int) (der, rest []byte, err error) {
	if len(ber) < 2 || ber[0]&berTagMask == berTagMask || depth > maxBERDepth {
		return nil, nil, errBER
	}
	v := asn1.RawValue{Class: int(ber[0] >> 6), Tag: int(ber[0] & berTagMask), IsCompound: ber[0]&berConstructed != 0}
	if v.IsCompound && ber[1] == berIndefinite {
		v.Bytes, rest, err = berElements(ber[2:], true, depth+1)
	} else if v.Bytes, rest, err = berContents(ber[1:]); err == nil && v.IsCompound {
		v.Bytes, _, err = berElements(v.Bytes, false, depth+1)
	}
	if err == nil && v.Class == asn1.ClassUniversal && v.Tag == asn1.TagOctetString {
		v.Bytes, err = octets(v)
		v.IsCompound = false
	}
	if err != nil {
		return nil, nil, err
	}
	der, err = asn1.Marshal(v)
	return der, rest, err
}

// berContents splits off the contents of a value, given from its definite length on.
func berContents(ber []byte) (contents, rest []byte, err error) {
	length, rest := uint64(ber[0]), ber[1:]
	if length >= berIndefinite {
		count := int(length - berIndefinite)
		if count == 0 || count > min(8, len(rest)) {
			return nil, nil, errBER
		}
		length = 0
		for _, b := range rest[:count] {
			length = length<<8 | uint64(b)
		}
		rest = rest[count:]
	}
	if length > uint64(len(rest)) {
		return nil, nil, errBER
	}
	return rest[:length], rest[length:], nil
}

// berElements re-encodes the elements of a constructed value. They end with ber, or with two zero
// bytes if the length is indefinite.
func berElements(ber []byte, indefinite bool, depth int) (der, rest []byte, err error) {
	for indefinite || len(ber) > 0 {
		if rest, end := bytes.CutPrefix(ber, []byte{0, 0}); end && indefinite {
			return der, rest, nil
		}
		var element []byte
		if element, ber, err = berToDER(ber, depth); err != nil {
			return nil, nil, err
		}
		der = append(der, element...)
	}
	return der, nil, nil
}

// octets returns the contents of an OCTET STRING with any tag. It may consist of pieces in DER.
func octets(v asn1.RawValue) (joined []byte, err error) {
	if !v.IsCompound {
		return v.Bytes, nil
	}
	for rest := v.Bytes; len(rest) > 0; {
		var piece []byte
		if rest, err = asn1.Unmarshal(rest, &piece); err != nil {
			return nil, errBER
		}
		joined = append(joined, piece...)
	}
	return joined, nil
}
