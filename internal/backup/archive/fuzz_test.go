package archive

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"
)

// FuzzCheckpoint: a checkpoint that parses can be written again, and both decoders find its extents.
func FuzzCheckpoint(f *testing.F) {
	text, err := os.ReadFile("testdata/version-1.json")
	var header Header
	if err := errors.Join(err, json.Unmarshal(text, &header)); err != nil {
		f.Fatal(err)
	}
	f.Add(text, header.Number)
	f.Add([]byte(`{"version":1,"number":1,"base":1,"state":{"topics":{"t":{"partitions":1},"u":null}}}`), int64(1))
	f.Fuzz(func(t *testing.T, text []byte, number int64) {
		c, err := parse(text, number)
		if err != nil {
			return
		}
		if state := (State{}).Plus(c.State); state.check() == nil {
			for name, topic := range state.Topics {
				for i := range topic.Partitions {
					state.Span(name, i).Finish()
				}
			}
		}
		object := c.Encode()
		for _, read := range []decoder{decode, decodeExtents} {
			if again, err := read(object, number); err != nil || !sameObjects(again.Objects, c.Objects) {
				t.Errorf("%+v is read back as %+v, %v", c, again, err)
			}
		}
	})
}

func sameObjects(a, b []Object) bool {
	return slices.EqualFunc(a, b, func(a, b Object) bool { return a.Key == b.Key && slices.Equal(a.Extents, b.Extents) })
}

// FuzzScanObjects: where the scanner and encoding/json both accept a list, they agree.
func FuzzScanObjects(f *testing.F) {
	object := `{"key":"` + DataKey(1, Owner(1), 1) + `","extents":[{"copy":"18446744073709551615","from":0,"to":9,"bytes":70,"crc":4294967295}]}`
	f.Add(object + "," + object + "]}\n")
	f.Fuzz(func(t *testing.T, list string) {
		scanned, ok := scanObjects([]byte(list))
		var want Checkpoint
		if !ok || json.Unmarshal([]byte(`{"objects":[`+list), &want) != nil {
			return
		}
		got := Checkpoint{Header: Header{Number: 1}, Objects: scanned}
		if got.checkObjects() == nil && !sameObjects(scanned, want.Objects) {
			t.Errorf("the scanner reads %+v, and encoding/json %+v", scanned, want.Objects)
		}
	})
}
