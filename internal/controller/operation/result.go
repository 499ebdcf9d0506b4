package operation

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Result is the outcome of one write event (Kafka's ControllerResult).
type Result[T any] struct {
	// Records are appended to the metadata log and replayed.
	Records []metadata.Versioned
	// Response is sent once the records are committed.
	Response T
	// Atomic requires the records to form one batch.
	Atomic bool
	// More means that the operation is not finished, and continues in a later event. Only the last
	// event's Response is sent.
	More bool
}

// Atomic returns a result whose records must form one batch.
func Atomic[T any](response T, records ...metadata.Versioned) Result[T] {
	return Result[T]{Records: records, Response: response, Atomic: true}
}

// rejection is an error that the requester caused or can act on. Any other error of a write event
// makes the active controller resign.
type rejection struct {
	code    *kerr.Error
	message string // sent as null if empty
}

func (e *rejection) Error() string {
	if e.message == "" {
		return e.code.Name
	}
	return e.code.Name + ": " + e.message
}

func (e *rejection) Unwrap() error { return e.code }

// Reject returns a rejection whose response carries an error code and no message.
func Reject(code *kerr.Error) error { return &rejection{code: code} }

// Rejectf returns a rejection whose response carries an error code and a message.
func Rejectf(code *kerr.Error, format string, args ...any) error {
	return &rejection{code, fmt.Sprintf(format, args...)}
}

// IsRejection reports whether err came from Reject or Rejectf.
func IsRejection(err error) bool {
	var r *rejection
	return errors.As(err, &r)
}

// CodeAndMessage converts an error to the fields of a response. The text of an internal error is
// never sent.
func CodeAndMessage(err error) (int16, *string) {
	if err == nil {
		return kerr.None, nil
	}
	var r *rejection
	if !errors.As(err, &r) || r.message == "" || r.code == kerr.UnknownServerError {
		return kerr.Code(err), nil
	}
	return r.code.Code, &r.message
}
