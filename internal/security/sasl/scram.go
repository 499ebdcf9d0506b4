package sasl

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientsasl "github.com/twmb/franz-go/pkg/sasl"
	clientscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"
)

// Credentials looks up what the cluster's metadata holds. Any goroutine may call it.
type Credentials interface {
	// Scram returns a user's credential for SCRAM-SHA-256 (1) or SCRAM-SHA-512 (2).
	Scram(mechanism int8, user string) (ScramCredential, bool)
	DelegationToken(id string) (DelegationToken, bool)
}

// ScramCredential is what a server keeps in place of a password.
type ScramCredential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
	// RevocationMark changes when a new password is to end the user's earlier logins.
	RevocationMark []byte
}

// DelegationToken lets its holder authenticate by SCRAM as the token's owner.
type DelegationToken struct {
	Owner   string // a user name
	HMAC    []byte
	Expires time.Time
}

const minIterations = 4096

var scramMechanism = mechanism{
	module:   kafkaSecurity + "scram.ScramLoginModule",
	handlers: []string{kafkaSecurity + "scram.internals.ScramServerCallbackHandler"},
	server:   scramServer, client: scramClient,
}

func scramServer(o Options, _ map[string]string) (Server, error) {
	return func() ServerStep {
		x := &scramExchange{credentials: o.Credentials, hash: scram.SHA256, number: 1}
		if o.Mechanism == "SCRAM-SHA-512" {
			x.hash, x.number = scram.SHA512, 2
		}
		return x.step
	}, nil
}

// scramExchange is the server side of one authentication.
type scramExchange struct {
	credentials  Credentials
	hash         scram.HashGeneratorFcn
	number       int8
	conversation *scram.ServerConversation
	id           Identity
	lookupErr    error
	claimedUser  string // empty for a delegation token, whose id is not a user name
	// doubledNonce is the nonce that a client with librdkafka's old mistake sends in its second message.
	doubledNonce string
}

func (x *scramExchange) step(message []byte) ([]byte, *Identity, error) {
	reply, id, err := x.advance(message)
	return reply, id, withClaimedUser(err, x.claimedUser)
}

func (x *scramExchange) advance(message []byte) ([]byte, *Identity, error) {
	if len(message) > 64<<10 {
		return nil, nil, errors.New("the SCRAM message is too long")
	}
	if x.conversation == nil {
		x.id.Token = slices.ContainsFunc(strings.Split(string(message), ","), func(field string) bool {
			value, ok := strings.CutPrefix(field, "tokenauth=")
			return ok && strings.EqualFold(value, "true")
		})
		server, err := x.hash.NewServer(func(name string) (c scram.StoredCredentials, _ error) {
			c, x.lookupErr = x.lookup(name)
			return c, x.lookupErr
		})
		if err != nil {
			return nil, nil, err
		}
		x.conversation = server.NewConversation()
	}
	c := x.conversation
	switch reply, err := c.Step(string(message)); {
	case x.lookupErr != nil:
		return nil, nil, x.lookupErr
	case reply == scram.ErrInvalidProof:
		return nil, nil, fmt.Errorf("wrong password for %q", c.Username())
	case err != nil && x.doubledNonce != "" && nonceOf(string(message)) == x.doubledNonce:
		return nil, nil, ErrRepeatedNonce
	case err != nil: // its text quotes the message
		return nil, nil, errors.New("the SCRAM message is malformed, or has the wrong nonce")
	case c.AuthzID() != "" && c.AuthzID() != c.Username():
		return nil, nil, errOtherAuthorizationID
	case c.Valid():
		return []byte(reply), &x.id, nil
	default:
		x.doubledNonce = nonceOf(string(message)) + nonceOf(reply)
		return []byte(reply), nil, nil
	}
}

// ErrRepeatedNonce is the failure of a client that puts its own nonce before the server's, which has it already.
const ErrRepeatedNonce Rejection = "Authentication failed: the client repeats its SCRAM nonce, as librdkafka does before 2.6.1; upgrade that library"

// nonceOf returns the attribute r of a SCRAM message, or "".
func nonceOf(message string) string {
	for field := range strings.SplitSeq(message, ",") {
		if nonce, ok := strings.CutPrefix(field, "r="); ok {
			return nonce
		}
	}
	return ""
}

func (x *scramExchange) lookup(name string) (scram.StoredCredentials, error) {
	if x.id.Token {
		return x.lookupToken(name)
	}
	x.claimedUser = name
	c, ok := x.credentials.Scram(x.number, name)
	if !ok || c.Iterations < minIterations {
		return scram.StoredCredentials{}, fmt.Errorf("user %.100q has no credential for this mechanism", name)
	}
	x.id.User, x.id.Credential = name, name
	x.id.Recheck = recheckUser(x.credentials, x.number, name, c.RevocationMark)
	x.id.IsReplaced = checkReplaced(x.credentials, x.number, name, c.StoredKey)
	return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: c.Iterations}, StoredKey: c.StoredKey, ServerKey: c.ServerKey}, nil
}

// lookupToken derives a credential from a token's password, which is its HMAC in base64.
func (x *scramExchange) lookupToken(id string) (scram.StoredCredentials, error) {
	token, ok := x.credentials.DelegationToken(id)
	if !ok || time.Now().After(token.Expires) {
		return scram.StoredCredentials{}, errors.New("the delegation token is unknown or has expired")
	}
	x.id.User, x.id.Expires = token.Owner, token.Expires
	x.id.Credential = id
	x.id.Recheck = recheckToken(x.credentials, id, token.Expires)
	holder, err := x.hash.NewClientUnprepped(id, base64.StdEncoding.EncodeToString(token.HMAC), "")
	if err != nil {
		return scram.StoredCredentials{}, err
	}
	return holder.GetStoredCredentialsWithError(scram.KeyFactors{Salt: rand.Text(), Iters: minIterations})
}

// checkReplaced returns the check whether a user's credential differs from the one of a login.
func checkReplaced(c Credentials, mechanism int8, name string, storedKey []byte) func() bool {
	return func() bool {
		current, _ := c.Scram(mechanism, name)
		return !bytes.Equal(current.StoredKey, storedKey)
	}
}

// recheckUser returns the check that a user still has a credential with the revocation mark of a login, whatever its password.
func recheckUser(c Credentials, mechanism int8, name string, mark []byte) func() error {
	return func() error {
		switch current, exists := c.Scram(mechanism, name); {
		case !exists:
			return fmt.Errorf("the SCRAM credential of user %.100q was deleted", name)
		case !bytes.Equal(current.RevocationMark, mark):
			return fmt.Errorf("the password of user %.100q was replaced after a leak", name)
		}
		return nil
	}
}

// recheckToken returns the check that a token lasts as long as the session that it has opened.
func recheckToken(c Credentials, id string, expires time.Time) func() error {
	return func() error {
		if token, exists := c.DelegationToken(id); !exists || token.Expires.Before(expires) {
			return errors.New("the delegation token was expired, or its lifetime was shortened")
		}
		return nil
	}
}

// ScramUser returns the user whose SCRAM credential a client logs in with. It is empty for another mechanism, for a
// delegation token, and for options that NewClient refuses.
func ScramUser(o Options) string {
	m, options, err := o.resolve("sasl.client.callback.handler.class")
	if err != nil || m.module != scramMechanism.module || usesToken(options) {
		return ""
	}
	user, _, _ := o.password(options)
	return user
}

func usesToken(options map[string]string) bool {
	return strings.EqualFold(options["tokenauth"], "true")
}

// scramClient uses franz-go's implementation, which has Kafka's tokenauth extension.
func scramClient(o Options, options map[string]string) (Client, error) {
	user, password, err := o.password(options)
	if err != nil {
		return nil, err
	}
	auth := clientscram.Auth{User: user, Pass: password, IsToken: usesToken(options)}
	m := auth.AsSha256Mechanism()
	if o.Mechanism == "SCRAM-SHA-512" {
		m = auth.AsSha512Mechanism()
	}
	return func(host string) ClientStep {
		var session clientsasl.Session
		return func(reply []byte) (message []byte, err error) {
			if session == nil {
				session, message, err = m.Authenticate(context.Background(), host)
			} else {
				_, message, err = session.Challenge(reply)
			}
			return message, err
		}
	}, nil
}
