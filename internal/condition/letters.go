package condition

import "github.com/ottla-io/ottla/internal/uuid"

// LetterPosition is an offset in the internal topic of dead letters. It stands for the log's start if that topic has another id.
type LetterPosition struct {
	TopicID uuid.UUID
	Offset  int64
}

// LetterPage has the next dead letters of one share group in the internal topic.
type LetterPage struct {
	// OwnTopic is the group's errors.deadletterqueue.topic.name.
	OwnTopic string      `json:",omitempty"`
	Runs     []LetterRun `json:",omitempty"`
	// Hidden counts the letters about topics that the reader may not read.
	Hidden int64 `json:",omitempty"`
	// Next is where the next page starts, and End is the high watermark.
	Next LetterPosition
	End  int64
	// Error says why the letters cannot be read now.
	Error string `json:",omitempty"`
}

// LetterRun is the letters about the offsets First to Last of a partition.
type LetterRun struct {
	Topic       string
	TopicID     uuid.UUID
	Partition   int32
	First, Last int64
}
