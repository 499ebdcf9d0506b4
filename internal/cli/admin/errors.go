package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// errUnsupported is for the files in which the name kerr belongs to Ottla's own table of errors.
var errUnsupported = kerr.UnsupportedVersion

// Cause says why a request got no response.
type Cause int

// The causes. CauseOf returns 0 for an error that is no *NodeError.
const (
	Unresolved  Cause = iota + 1 // the host name has no address
	Unreachable                  // the connection was refused, or there is no route
	Closed                       // the node closed it; during the handshake, often because only one side uses TLS
	Silent                       // no connection or no response in time
	TLSFailed
	LoginFailed
	NotServed // the node is a controller, and the request is for brokers
	Interrupted
)

// NodeError is a request's failure to get a response.
type NodeError struct {
	Address string
	Cause   Cause
	Sent    bool // the connection and the login worked, and the request may have arrived
	Err     error

	api    api
	waited time.Duration
}

func (e *NodeError) Error() string {
	text := fmt.Sprintf("%s: %v", e.Address, e.Err)
	switch {
	case e.Cause == NotServed:
		return fmt.Sprintf("%s does not serve %s requests, so it is probably a controller; "+
			"give a broker's address, or use --bootstrap-controller if the tool has it", e.Address, e.api.name)
	case errors.Is(e.Err, kerr.IllegalSaslState):
		return fmt.Sprintf("%v The listener at %s takes no SASL login; check security.protocol in the client's properties", e.Err, e.Address)
	case e.Cause == Interrupted:
		text = "interrupted"
	case e.Cause == Silent && e.Sent:
		text = fmt.Sprintf("%s: no response within %v to %s", e.Address, e.waited, e.api.description())
	case e.Cause == Silent:
		text = fmt.Sprintf("%s: no response within %v", e.Address, e.waited)
	}
	if OutcomeUnknown(e) {
		text += "; " + errUnconfirmed.Error()
	}
	return text
}

func (e *NodeError) Unwrap() error { return e.Err }

// nodeError turns an error of franz-go into a *NodeError with its cause. It matches some errors by their text, because
// franz-go does not export them.
func nodeError(ctx context.Context, address string, req *tracked, waited time.Duration, err error) error {
	e := &NodeError{Address: address, api: req.api, Cause: Closed, Sent: req.sent.Load(), Err: err, waited: waited.Round(100 * time.Millisecond)}
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case strings.Contains(err.Error(), "too long to encode"):
		return err
	case errors.Is(err, kerr.UnsupportedVersion), IsTooOld(err):
		return Error{kerr.UnsupportedVersion.Code, fmt.Sprintf("the node does not support %s (UNSUPPORTED_VERSION); it needs a newer release", req.name)}
	case isTLSFailure(err), strings.Contains(err.Error(), "tls alert record"):
		e.Cause = TLSFailed
	case isLoginFailure(err):
		e.Cause = LoginFailed
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		e.Cause, e.Err = Silent, context.DeadlineExceeded
	case ctx.Err() != nil:
		e.Cause = Interrupted
	case errors.As(err, new(*net.DNSError)):
		e.Cause = Unresolved
	case errors.Is(err, kgo.ErrClientClosed), errors.Is(err, context.DeadlineExceeded), isOp && op.Timeout():
		e.Cause = Silent // also where another request has given the connection up
	case isOp && op.Op == "dial":
		e.Cause = Unreachable
	}
	return e
}

// IsTooOld reports whether franz-go has refused to send a request, because the broker does not serve its API.
func IsTooOld(err error) bool { return strings.Contains(err.Error(), "broker is too old") }

func isTLSFailure(err error) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return (ok && alert.Op == "remote error") || errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
}

func isLoginFailure(err error) bool {
	return errors.Is(err, errLogin) || errors.Is(err, kerr.SaslAuthenticationFailed) ||
		errors.Is(err, kerr.UnsupportedSaslMechanism) || errors.Is(err, kerr.IllegalSaslState)
}

// CauseOf returns the cause of the *NodeError in err, or 0.
func CauseOf(err error) Cause {
	if e, ok := errors.AsType[*NodeError](err); ok {
		return e.Cause
	}
	return 0
}

// Rejected reports whether TLS or SASL failed in a way that a retry cannot fix.
func Rejected(err error) bool {
	return CauseOf(err) == TLSFailed || CauseOf(err) == LoginFailed || isTLSFailure(err) || isLoginFailure(err)
}

var errUnconfirmed = errors.New("the change was sent, and may still take effect")

// OutcomeUnknown reports whether a change was sent, and neither confirmed nor refused.
func OutcomeUnknown(err error) bool {
	e, ok := errors.AsType[*NodeError](err)
	return (ok && e.Sent && e.api.effect != reads) || errors.Is(err, errUnconfirmed)
}

// WriteError is AnswerError for a change at a coordinator. It marks the outcome as unknown for the codes that a
// coordinator also returns after it has written the change: it could not commit in time, or it has lost its partition.
func WriteError(code int16, message *string) error {
	err := AnswerError(code, message)
	if code == kerr.CoordinatorNotAvailable.Code || code == kerr.NotCoordinator.Code || code == kerr.RequestTimedOut.Code {
		return fmt.Errorf("%w (%w)", err, errUnconfirmed)
	}
	return err
}

// keepUnknown returns the latest failure of a change. If an earlier attempt may still take effect, the error says so.
func keepUnknown(earlier, latest error) error {
	if latest != nil && OutcomeUnknown(earlier) && !OutcomeUnknown(latest) {
		return fmt.Errorf("%w (in an earlier attempt, %w)", latest, errUnconfirmed)
	}
	return latest
}

// mayRetry reports whether another attempt can get a response, and cannot apply a change twice.
func mayRetry(err error) bool {
	e, ok := errors.AsType[*NodeError](err)
	if !ok || (e.Sent && e.api.effect == changesOnce) {
		return false
	}
	return slices.Contains([]Cause{Unresolved, Unreachable, Closed, Silent}, e.Cause)
}

// AnswerError turns a response's error code into an Error, or into nil for the code 0. The text is the response's
// message, or else franz-go's description of the code.
func AnswerError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	if message != nil && *message != "" {
		return Error{code, *message}
	}
	return Error{code, kerr.TypedErrorForCode(code).Description}
}

// Error is an error code in a response.
type Error struct {
	Code int16
	Text string
}

func (e Error) Error() string { return e.Text }

// Unwrap returns franz-go's error of the code, for errors.Is.
func (e Error) Unwrap() error { return kerr.ErrorForCode(e.Code) }
