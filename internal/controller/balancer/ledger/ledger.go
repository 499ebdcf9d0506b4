package ledger

import (
	"encoding/json"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The ledger is a setting of broker -1. No node has that id, so no node applies the setting, and no
// client can change it. A cluster-wide setting would make every broker reconfigure all its logs.
const (
	Resource = "-1"
	Key      = "ottla.balancer.ledger"
	// MaxBytes is the longest value of a ConfigRecord.
	MaxBytes = 32767
)

// Ledger changes in the same batch of records as the partitions that it lists.
type Ledger struct {
	Moves []Move `json:"moves,omitempty"`
	// Emptied are the brokers whose last replica an operator has moved away, sorted.
	Emptied []int32 `json:"emptied,omitempty"`
}

// Move is a change of one partition that the balancer has started and not yet seen end.
type Move struct {
	TopicID   uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Reason    string    `json:"reason"`
	// Replicas is the assignment at the end of the move.
	Replicas    []int32      `json:"replicas"`
	Relocations []Relocation `json:"relocations,omitempty"`
	// Elect asks for a preferred leader election at the end.
	Elect bool  `json:"elect,omitempty"`
	Size  int64 `json:"size,omitempty"` // of one replica at the start, in bytes
}

// Relocation asks a broker to move its replica to another of its log directories.
type Relocation struct {
	Broker int32     `json:"broker"`
	Dir    uuid.UUID `json:"dir"`
}

// Text returns the ledger of an image as it is stored.
func Text(img *image.Image) string { return img.Configs.Get(image.ResourceBroker, Resource)[Key] }

// Read returns the ledger of an image. One that cannot be parsed counts as empty, so that its moves
// are left alone like an operator's.
func Read(img *image.Image) (l Ledger) {
	if text := Text(img); text == "" || json.Unmarshal([]byte(text), &l) != nil {
		return Ledger{}
	}
	return l
}

// Text returns the value to store, which is empty for an empty ledger.
func (l Ledger) Text() string {
	if len(l.Moves)+len(l.Emptied) == 0 {
		return ""
	}
	text, _ := json.Marshal(l) // its types always encode
	return string(text)
}

// Find returns the move of a partition, or nil.
func (l Ledger) Find(id protocol.PartitionID) *Move {
	for i := range l.Moves {
		if l.Moves[i].ID() == id {
			return &l.Moves[i]
		}
	}
	return nil
}

// ID returns the move's partition.
func (m *Move) ID() protocol.PartitionID {
	return protocol.PartitionID{TopicID: m.TopicID, Partition: m.Partition}
}

// Matches reports whether a partition has the move's assignment, or is being reassigned to it. If
// not, an operator has cancelled or replaced the move. m and p may be nil.
func (m *Move) Matches(p *image.Partition) bool {
	return m != nil && p != nil && slices.Equal(m.Replicas, registration.Without(p.Replicas, p.RemovingReplicas...))
}

// Relocates reports whether the move takes a broker's replica to a directory. m may be nil.
func (m *Move) Relocates(broker int32, dir uuid.UUID) bool {
	return m != nil && slices.Contains(m.Relocations, Relocation{broker, dir})
}
