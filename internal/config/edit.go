package config

import (
	"slices"
	"strings"
)

// Editable returns a properties file without a byte order mark, and with Unix line ends.
func Editable(text []byte) []byte {
	if decoded, err := DecodeText(text); err == nil { // loading it reports the error
		text = decoded
	}
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
}

// SetProperty writes a value, which is already escaped, in place of all entries of its key, or else at the end. All other lines stay.
func SetProperty(text []byte, key, value string) []byte {
	return ReplaceProperty(text, key, key+"="+value+"\n")
}

// ReplaceProperty is SetProperty with whole lines. An empty replacement removes the key.
func ReplaceProperty(text []byte, key, replacement string) []byte {
	text = Editable(text)
	lines := slices.Collect(strings.Lines(strings.TrimRight(string(text), "\n") + "\n"))
	entries, _ := ParseProperties("", text)
	for _, e := range entries {
		if e.Key != key {
			continue
		}
		for i, continues := e.Line-1, true; continues && i < len(lines); i++ {
			continues = endsInBackslash([]byte(strings.TrimSuffix(lines[i], "\n")))
			lines[i], replacement = replacement, ""
		}
	}
	return []byte(strings.Join(lines, "") + replacement)
}
