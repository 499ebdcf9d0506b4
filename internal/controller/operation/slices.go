package operation

import (
	"errors"

	"github.com/ottla-io/ottla/internal/metadata"
)

// An operation may touch every partition, for example when a broker with 200,000 replicas is
// fenced. Such an operation runs in slices. Each slice is an event that queues behind the waiting
// requests, so the controller stays responsive. In a small cluster, an operation is one slice and
// one batch.
//
// If the controller resigns between two slices, its successor elects the missing leaders when it
// becomes active. The broker's next request, or the expiry of its session, restarts the operation.

// DefaultSliceChanges is the number of changes in one slice. A change takes about 5 µs, including
// the work of raft, so a slice takes a few milliseconds.
const DefaultSliceChanges = 500

// Step appends records to the current slice. It returns false if the slice is full; the next call
// then resumes where this one stopped.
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

// ErrBusy postpones an operation on a broker until the running operation on that broker ends.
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
