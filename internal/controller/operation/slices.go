package operation

import (
	"errors"

	"github.com/ottla-io/ottla/internal/metadata"
)

// An operation may touch every partition, for example when a broker with 200,000 replicas is
// fenced. Such an operation is divided into slices. A slice is a bounded part of the work that runs
// as one controller event and appends one batch. Each slice queues behind the waiting requests, so
// the controller stays responsive. In a small cluster, an operation has only one slice.
//
// If the controller resigns between two slices, the next active controller first elects leaders for
// the partitions that were left without one. The operation itself starts again with the broker's
// next request, or when the broker's session expires.

// DefaultSliceChanges is the number of changes in one slice. A change takes about 5 µs, including
// the work of raft, so a slice takes a few milliseconds.
const DefaultSliceChanges = 500

// Step is one part of an operation. It appends its records to those of the current slice. It
// returns false if the slice is full, and is then called again in the next slice to resume where it
// stopped.
type Step func(records *[]metadata.Versioned) (done bool)

// Steps is a sliced operation. Its steps run in order.
type Steps []Step

// Append returns a step that appends one record. The record is built when the step runs, so it
// reflects all earlier slices.
func Append(record func() metadata.Versioned) Step {
	return func(records *[]metadata.Versioned) bool {
		*records = append(*records, record())
		return true
	}
}

// Do returns a step that calls fn and appends nothing.
func Do(fn func()) Step {
	return func(*[]metadata.Versioned) bool {
		fn()
		return true
	}
}

// ErrBusy is returned by a plan (see Sliced) while another operation on the same broker is running.
// It makes the new operation wait instead of fail.
var ErrBusy = errors.New("another operation on the broker is in progress")

// Sliced returns a function that computes the next slice of an operation on each call. The first
// call runs plan, which returns the response and the steps. If plan returns ErrBusy, the next call
// runs it again.
func Sliced[T any](plan func() (T, Steps, error)) func() (Result[T], error) {
	var response T
	var steps Steps
	return func() (Result[T], error) {
		if len(steps) == 0 {
			var err error
			response, steps, err = plan()
			if errors.Is(err, ErrBusy) {
				return Result[T]{More: true}, nil
			}
			if err != nil {
				return Result[T]{Response: response}, err
			}
		}

		var records []metadata.Versioned
		for len(steps) > 0 && steps[0](&records) {
			steps = steps[1:]
		}
		return Result[T]{Records: records, Response: response, More: len(steps) > 0}, nil
	}
}
