package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

type dialKey struct{}

// WithDialer returns a context whose requests open their sockets through dial, as a test in virtual time needs.
func WithDialer(ctx context.Context, dial dialFunc) context.Context {
	return context.WithValue(ctx, dialKey{}, dial)
}

// loginOptions translates security.protocol and the ssl.* and sasl.* properties of a Java client.
func loginOptions(props map[string]string, dialTimeout time.Duration) (dial dialFunc, opts []kgo.Opt, err error) {
	v := config.ClientView(props)
	protocol := strings.ToUpper(v.String("security.protocol"))
	switch protocol {
	case "", config.Plaintext, config.SASLPlaintext:
		dial = socketDial(dialTimeout)
	case config.SSL, config.SASLSSL:
		dial, err = tlsDial(v, dialTimeout)
	default:
		err = errors.New("security.protocol is invalid; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
	}
	if err != nil {
		return nil, nil, err
	}
	if protocol != config.SASLPlaintext && protocol != config.SASLSSL {
		return dial, nil, nil
	}
	opt, err := saslOption(v)
	return dial, []kgo.Opt{opt}, err
}

// socketDial returns the dialer of plain sockets.
func socketDial(timeout time.Duration) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		dial, isReplaced := ctx.Value(dialKey{}).(dialFunc)
		if !isReplaced {
			dial = (&net.Dialer{Timeout: timeout}).DialContext
		}
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return watchConn(ctx, conn), nil
	}
}

// tlsDial returns a dialer whose timeout covers the TLS handshake too.
func tlsDial(v config.View, timeout time.Duration) (dialFunc, error) {
	handshake := func(ctx context.Context, network, addr string, settings *tls.Config) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(timeout, maxTimeout))
		defer cancel()
		socket, err := socketDial(timeout)(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(socket, settings)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = socket.Close()
			return nil, err
		}
		return conn, nil
	}
	store, err := certs.Open(v, slog.Default())
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := handshake(ctx, network, addr, store.Client(hostOf(addr)))
		first, ok := errors.AsType[*certs.SuiteError](err)
		if !ok || first.Fallback() == nil {
			return conn, err
		}
		if conn, err = handshake(ctx, network, addr, first.Fallback()); err != nil {
			return nil, fmt.Errorf("%w (second attempt: %w)", first, err)
		}
		return conn, nil
	}, err
}

func saslOption(v config.View) (kgo.Opt, error) {
	name := cmp.Or(v.String("sasl.mechanism"), "GSSAPI")
	modules, err := sasl.LoginModules("sasl.jaas.config", v.String("sasl.jaas.config"), "KafkaClient")
	if err != nil {
		return nil, err
	}
	client, err := sasl.NewClient(sasl.Options{Mechanism: name, Settings: v, Modules: modules, Log: slog.Default(), CheckAWSHost: sasl.AnyHost})
	if err != nil {
		return nil, fmt.Errorf("sasl.mechanism: %w", err)
	}
	return kgo.SASL(mechanism{name, client}), nil
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// errLogin marks a failure on the client's side of SASL, such as a token endpoint that refuses.
var errLogin = errors.New("SASL login failed")

// mechanism adapts a mechanism to franz-go.
type mechanism struct {
	name   string
	client sasl.Client
}

func (m mechanism) Name() string { return m.name }

func (m mechanism) Authenticate(_ context.Context, addr string) (kgosasl.Session, []byte, error) {
	s := session{step: m.client(hostOf(addr))}
	_, message, err := s.Challenge(nil)
	return s, message, err
}

type session struct{ step sasl.ClientStep }

func (s session) Challenge(reply []byte) (done bool, message []byte, err error) {
	if message, err = s.step(reply); err != nil {
		return false, nil, fmt.Errorf("%w: %w", errLogin, err)
	}
	return message == nil, message, nil
}
