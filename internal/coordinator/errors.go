package coordinator

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
)

// explainedError is a protocol error with a message for the client.
type explainedError struct {
	cause   *kerr.Error
	message string
}

func (e *explainedError) Error() string { return e.cause.Name + ": " + e.message }
func (e *explainedError) Unwrap() error { return e.cause }

// maxMessageBytes keeps a message that quotes a request within the size of a protocol string.
const maxMessageBytes = 2000

// Errorf adds a message for the client to a protocol error.
func Errorf(cause *kerr.Error, format string, args ...any) error {
	return &explainedError{cause, Shorten(fmt.Sprintf(format, args...))}
}

// InvalidRequest returns INVALID_REQUEST with a message for the client.
func InvalidRequest(message string) error { return Errorf(kerr.InvalidRequest, "%s", message) }

// Shorten cuts a message that is too long for a response.
func Shorten(message string) string {
	if len(message) <= maxMessageBytes {
		return message
	}
	return strings.ToValidUTF8(message[:maxMessageBytes], "") + "..."
}

// ErrorFields are the error code and the error message of a response.
func ErrorFields(err error) (code int16, message *string) {
	if e, ok := errors.AsType[*explainedError](err); ok {
		message = &e.message
	}
	return kerr.Code(err), message
}

// Unavailable reports whether err says that a coordinator is moving or loading.
func Unavailable(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress)
}
