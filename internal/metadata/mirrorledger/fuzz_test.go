package mirrorledger

import (
	"testing"

	"github.com/ottla-io/ottla/internal/uuid"
)

// FuzzStoredState: an entry that parses survives being stored again, and any other keeps its topic read-only.
func FuzzStoredState(f *testing.F) {
	f.Add(Definition{Source: []string{"a:9092"}, Topics: "a.*", Client: map[string]string{"client.id": "x"}, ACLOwner: uuid.UUID{1}}.Text())
	f.Add(Topic{Mirror: "m", ID: uuid.UUID{1}, Phase: Sealed, Stopped: map[int32]string{-1: "x"}, Ends: []End{{Offset: 1}}, Cuts: []Cut{{Offset: 2}}}.Text())
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := ParseDefinition(text); err == nil {
			if again, err := ParseDefinition(d.Text()); err != nil || again.Text() != d.Text() {
				t.Errorf("%+v is read back as %+v, %v", d, again, err)
			}
		}
		topic, err := ParseTopic(text)
		if _, isReadOnly := ReadOnly(text, uuid.UUID{1}); err != nil && text != "" && !isReadOnly {
			t.Error("an unreadable entry leaves its topic writable")
		}
		if again, err := ParseTopic(topic.Text()); err != nil || again.Text() != topic.Text() {
			t.Errorf("%+v is read back as %+v, %v", topic, again, err)
		}
	})
}
