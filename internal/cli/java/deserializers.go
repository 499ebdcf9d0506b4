package java

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Deserializer turns bytes into the text of what they mean.
type Deserializer func(b []byte) (string, error)

// sized is a deserializer of values of a fixed size.
func sized(name string, size int, text func(b []byte) string) Deserializer {
	return func(b []byte) (string, error) {
		if len(b) != size {
			return "", fmt.Errorf("%s needs %d bytes, not %d", name, size, len(b))
		}
		return text(b), nil
	}
}

// Deserializers by the name of their class in org.apache.kafka.common.serialization.
var Deserializers = map[string]Deserializer{
	"StringDeserializer": func(b []byte) (string, error) { return string(b), nil },
	"IntegerDeserializer": sized("IntegerDeserializer", 4, func(b []byte) string {
		return strconv.Itoa(int(int32(binary.BigEndian.Uint32(b))))
	}),
	"LongDeserializer": sized("LongDeserializer", 8, func(b []byte) string {
		return strconv.FormatInt(int64(binary.BigEndian.Uint64(b)), 10)
	}),
	"ShortDeserializer": sized("ShortDeserializer", 2, func(b []byte) string {
		return strconv.Itoa(int(int16(binary.BigEndian.Uint16(b))))
	}),
	"FloatDeserializer": sized("FloatDeserializer", 4, func(b []byte) string {
		return Float(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32)
	}),
	"DoubleDeserializer": sized("DoubleDeserializer", 8, func(b []byte) string {
		return Float(math.Float64frombits(binary.BigEndian.Uint64(b)), 64)
	}),
	"BooleanDeserializer": func(b []byte) (string, error) {
		if len(b) != 1 {
			return "", fmt.Errorf("a boolean has 1 byte, not %d", len(b))
		}
		switch b[0] {
		case 0:
			return "false", nil
		case 1:
			return "true", nil
		}
		return "", fmt.Errorf("byte %d is not a boolean, which is 0 or 1", b[0])
	},
	"UUIDDeserializer": func(b []byte) (string, error) { return string(b), nil },
	"BytesDeserializer": func(b []byte) (string, error) {
		var out strings.Builder
		for _, c := range b {
			if c >= ' ' && c <= '~' && c != '\\' {
				out.WriteByte(c)
			} else {
				out.WriteString(`\x` + strings.ToUpper(hex.EncodeToString([]byte{c})))
			}
		}
		return out.String(), nil
	},
}
