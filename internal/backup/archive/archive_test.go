package archive

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"testing"
)

func storedVersion1(t *testing.T) (text, object []byte) {
	t.Helper()
	indented, err := os.ReadFile("testdata/version-1.json")
	var compact, out bytes.Buffer
	if err == nil {
		err = json.Compact(&compact, indented)
	}
	w := gzip.NewWriter(&out)
	if _, writeErr := w.Write(indented); err != nil || writeErr != nil || w.Close() != nil {
		t.Fatal(err, writeErr)
	}
	return compact.Bytes(), out.Bytes()
}

// The file has every field of version 1. It must never change.
func TestVersion1OpensWhole(t *testing.T) {
	text, object := storedVersion1(t)
	c, err := decode(object, 12)
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := json.Marshal(c); !bytes.Equal(again, text) {
		t.Errorf("the checkpoint reads as\n%s\nwant\n%s", again, text)
	}
	keys := NumberedKey(CheckpointPrefix, 12) + " " + DataKey(12, Owner(255), 1) + " " + Hold{12, 1000, Owner(255)}.Key()
	if want := "checkpoints/999999999987-12 data/000000000012-00000000000000ff-1 holds/000000000012-1000-00000000000000ff"; keys != want {
		t.Errorf("the keys are %s, want %s", keys, want)
	}
}

func TestDamageNeverChangesACheckpoint(t *testing.T) {
	text, object := storedVersion1(t)
	for i := range object {
		if _, err := decode(object[:i], 12); err == nil {
			t.Errorf("the first %d bytes pass for a checkpoint", i)
		}
		flipped := bytes.Clone(object)
		flipped[i] ^= 0x10
		if c, err := decode(flipped, 12); err == nil {
			if again, _ := json.Marshal(c); !bytes.Equal(again, text) {
				t.Errorf("a change of byte %d goes unnoticed", i)
			}
		}
	}
	if _, err := decode(object, 13); err == nil {
		t.Error("a checkpoint passes under another's key")
	}
}
