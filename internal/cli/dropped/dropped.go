package dropped

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/console"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Selection says which jobs to print.
type Selection struct {
	Group  string
	Topics []string // all if empty
	// PositionFile, unless it is "", remembers how far earlier runs have read the letters.
	PositionFile string
}

// source is a partition of jobs. A topic that is created again has another id.
type source struct {
	storage.TopicPartition
	topicID uuid.UUID
}

// run is one pass over a group's letters.
type run struct {
	*admin.Client
	Selection
	position *position
	out      *bufio.Writer
	json     console.JSONWriter

	pointed map[source][]int64 // the offsets of the jobs whose letters are no copies
	copied  map[job]uint32     // the checksums of the copies that were printed

	topicsWithLetters map[string]bool // also those that are not selected
	hidden            int64           // how many letters are about topics that the user may not read
}

type job struct {
	source
	offset int64
}

// Print writes each job once, as a line that console-producer --json reads. It names the jobs that are gone, and marks the run
// as incomplete for them.
func Print(ctx context.Context, client *admin.Client, s Selection) error {
	position, err := readPosition(s)
	if err != nil {
		return err
	}
	r := &run{
		Client: client, Selection: s, position: position, out: bufio.NewWriter(client.Out),
		json:    console.JSONWriter{OmitsTimestamp: true}, // so that the retention of a job that is sent again starts anew
		pointed: map[source][]int64{}, copied: map[job]uint32{}, topicsWithLetters: map[string]bool{},
	}
	ownTopic, err := r.readInternalTopic(ctx)
	if ownTopic != "" {
		err = errors.Join(err, r.readOwnTopic(ctx, ownTopic))
	}
	err = errors.Join(err, r.printPointed(ctx))
	if flushErr := r.out.Flush(); flushErr != nil {
		return fmt.Errorf("print the jobs: %w", flushErr)
	}
	if err == nil {
		err = r.explainAbsence(ctx)
	}
	r.warnOfWaitingLetters(ctx)
	switch {
	case s.PositionFile == "":
		return err
	case err != nil:
		return fmt.Errorf("%w\n%s is unchanged, so the next run prints these jobs again", err, s.PositionFile)
	}
	return position.write(s.PositionFile)
}

func (r *run) selects(topic string) bool {
	return len(r.Selection.Topics) == 0 || slices.Contains(r.Selection.Topics, topic)
}

func (r *run) print(record *kgo.Record) {
	_ = r.json.Write(r.out, record) // Flush returns the error again
}
