package sasl

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"strings"
)

var plainMechanism = mechanism{
	module:   kafkaSecurity + "plain.PlainLoginModule",
	handlers: []string{kafkaSecurity + "plain.internals.PlainServerCallbackHandler"},
	server: func(_ Options, options map[string]string) (Server, error) {
		return func() ServerStep { return plainUsers(options).verify }, nil
	},
	client: plainClient,
}

// plainUsers are the options of PlainLoginModule: user_NAME="password".
type plainUsers map[string]string

func (users plainUsers) verify(message []byte) ([]byte, *Identity, error) {
	fields := strings.SplitN(string(message), "\x00", 4)
	if len(fields) != 3 {
		return nil, nil, Rejection(fmt.Sprintf("The PLAIN message has %d fields; send authorization id, user name and password", len(fields)))
	}
	authorizationID, user, password := fields[0], fields[1], fields[2]
	if err := users.check(authorizationID, user, password); err != nil {
		return nil, nil, withClaimedUser(err, user)
	}
	return []byte{}, &Identity{User: user}, nil
}

func (users plainUsers) check(authorizationID, user, password string) error {
	// Comparing digests hides the password's length. An unknown user has the empty password,
	// which is refused first.
	want, got := sha256.Sum256([]byte(users["user_"+user])), sha256.Sum256([]byte(password))
	switch {
	case user == "":
		return Rejection("Authentication failed: the user name is empty")
	case password == "":
		return Rejection("Authentication failed: the password is empty")
	case subtle.ConstantTimeCompare(want[:], got[:]) != 1:
		return Rejection("Authentication failed: unknown user or wrong password")
	case authorizationID != "" && authorizationID != user:
		return errOtherAuthorizationID
	}
	return nil
}

// AllowedUsers returns the test whether a mechanism's settings still let a user log in. Only PLAIN
// lists its users there. NewServer must have accepted the options.
func AllowedUsers(o Options) func(user string) bool {
	if o.Mechanism != "PLAIN" {
		return func(string) bool { return true }
	}
	_, options, _ := o.resolve("sasl.server.callback.handler.class")
	return func(user string) bool { return options["user_"+user] != "" }
}

func plainClient(o Options, options map[string]string) (Client, error) {
	user, password, err := o.password(options)
	if err != nil {
		return nil, err
	}
	return func(string) ClientStep {
		next := []byte("\x00" + user + "\x00" + password)
		return func([]byte) (message []byte, _ error) {
			message, next = next, nil
			return message, nil
		}
	}, nil
}
