package config

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestWindowsEncodingsReadLikeTheCleanFile(t *testing.T) {
	const text = "process.roles=broker\r\nnode.id=1\r\ncontroller.listener.names=CONTROLLER\r\n" +
		"controller.quorum.bootstrap.servers=localhost:9093\r\nbroker.rack=Zürich\r\n"
	files := [][]byte{[]byte("\ufeff" + text)}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		b, err := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+text)))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, b)
	}
	want, _ := ParseProperties("f", []byte(text))
	for _, file := range files {
		got, _ := ParseProperties("f", file)
		if _, err := Load("f", file); err != nil || !slices.Equal(got, want) {
			t.Errorf("% x…: %v, %v", file[:4], got, err)
		}
	}
	for file, cause := range map[string]string{"a\x00=\x00": "UTF-16 without a byte order mark", "\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32"} {
		if _, problems := ParseProperties("f", []byte(file)); !strings.Contains(fmt.Sprint(problems), cause) {
			t.Errorf("%q: %v", file, problems)
		}
	}
}

func TestAnEscapedPropertyIsReadBack(t *testing.T) {
	for _, text := range []string{"plain", " a b ", "a=b:c#d!e", `C:\data\`, "\t\n\r\f\x01", "Zürich"} {
		entries, problems := ParseProperties("f", []byte(EscapeKey(text)+"="+EscapeProperty(text)))
		if len(problems) > 0 || len(entries) != 1 || entries[0].Key != text || entries[0].Value != text {
			t.Errorf("%q is read as %+v: %v", text, entries, problems)
		}
	}
}

// Some programs write a PEM file with the terminator of its C string.
func TestAZeroByteAtTheEndStays(t *testing.T) {
	if got, err := DecodeText([]byte("-----END CERTIFICATE-----\n\x00")); err != nil || len(got) != 27 {
		t.Errorf("%q, %v", got, err)
	}
}
