package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
)

// DecodeText undoes what Windows editors and shells do to a text file: it drops a byte order mark and
// converts UTF-16 to UTF-8. UTF-16 without a mark is recognised by its first two characters, which
// are ASCII in a properties or JSON file. Any other bytes are returned as they are.
func DecodeText(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff")) {
		return nil, errors.New("the file is encoded as UTF-32; save it as UTF-8")
	}
	if order := utf16Order(data); order != nil {
		if len(data)%2 != 0 {
			return nil, errors.New("the file begins as UTF-16 but has an odd number of bytes; save it as UTF-8")
		}
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	return bytes.TrimPrefix(data, []byte("\ufeff")), nil
}

// utf16Order returns the byte order of UTF-16 text, or nil for other data.
func utf16Order(data []byte) binary.ByteOrder {
	ascii := func(unit uint16) bool { return unit > 0 && unit < 0x80 }
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) >= 2 && order.Uint16(data) == 0xfeff || len(data) >= 4 && ascii(order.Uint16(data)) && ascii(order.Uint16(data[2:])) {
			return order
		}
	}
	return nil
}
