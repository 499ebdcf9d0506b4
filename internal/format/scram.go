package format

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// mechanism is one of SCRAM's.
type mechanism struct {
	name          string
	code          int8
	hash          func() hash.Hash
	minIterations int
	maxIterations int
}

var mechanisms = []mechanism{
	{"SCRAM-SHA-256", 1, sha256.New, 4096, 16384},
	{"SCRAM-SHA-512", 2, sha512.New, 4096, 16384},
}

// defaultIterations are those of a credential that says nothing of them.
const defaultIterations = 4096

// parseScram reads MECHANISM=[name=…,password=…], or with salt and saltedpassword in base64 instead of the password; iterations may
// be there too.
func parseScram(rnd env.Rand, text string) (*metadata.UserScramCredentialRecord, error) {
	text = strings.TrimSpace(text)
	name, list, ok := strings.Cut(text, "=")
	if !ok {
		return nil, errors.New("--add-scram: the argument has no '='; write MECHANISM=[name=USER,password=SECRET]")
	}
	i := slices.IndexFunc(mechanisms, func(m mechanism) bool { return m.name == name })
	switch {
	case i < 0:
		return nil, fmt.Errorf("--add-scram: mechanism %s is unknown; use SCRAM-SHA-256 or SCRAM-SHA-512", name)
	case !strings.HasPrefix(list, "[") || !strings.HasSuffix(list, "]"):
		return nil, fmt.Errorf("--add-scram: the credential must be in brackets; write %s=[name=USER,password=SECRET]", name)
	}
	c := credential{mechanism: mechanisms[i], iterations: defaultIterations}
	if err := c.parse(list[1 : len(list)-1]); err != nil {
		return nil, err
	}
	return c.record(rnd)
}

// credential is what the argument says.
type credential struct {
	mechanism      mechanism
	name           string
	password       string
	salt           []byte // nil: to be drawn
	saltedPassword []byte // nil: to be made of the password
	iterations     int
}

func (c *credential) parse(list string) error {
	values := map[string]string{}
	for item := range strings.SplitSeq(list, ",") {
		key, value, ok := strings.Cut(item, "=")
		if !ok {
			return errors.New("--add-scram: each comma-separated item must be key=value")
		}
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		if earlier, isRepeated := values[key]; isRepeated && earlier != value {
			return errors.New("--add-scram: a credential has one key twice; repeat the flag for each user")
		}
		values[key] = value
	}
	take := func(key string) (string, bool) {
		v, ok := values[key]
		delete(values, key)
		return v, ok
	}
	var ok bool
	if c.name, ok = take("name"); !ok {
		return errors.New("--add-scram: the credential has no name")
	}
	if err := c.parseNumbers(take); err != nil {
		return err
	}
	if len(values) > 0 {
		unknown := slices.Sorted(maps.Keys(values))
		return fmt.Errorf("--add-scram: unknown keys %s; use name, password, saltedpassword, salt or iterations",
			strings.Join(unknown, ", "))
	}
	return nil
}

func (c *credential) parseNumbers(take func(key string) (string, bool)) error {
	var err error
	salt, hasSalt := take("salt")
	if hasSalt {
		if c.salt, err = base64.StdEncoding.DecodeString(salt); err != nil {
			return fmt.Errorf("--add-scram: salt %q is not base64", salt)
		}
	}
	if n, ok := take("iterations"); ok {
		if c.iterations, err = strconv.Atoi(n); err != nil {
			return fmt.Errorf("--add-scram: iterations %q is not a number", n)
		}
	}
	password, hasPassword := take("password")
	salted, hasSalted := take("saltedpassword")
	switch {
	case hasPassword && hasSalted:
		return errors.New("--add-scram: give only one of password and saltedpassword")
	case hasPassword && password == "":
		return errors.New("--add-scram: the password is empty")
	case hasPassword:
		c.password = password
		return nil
	case !hasSalted:
		return errors.New("--add-scram: the credential needs a password or a saltedpassword")
	case !hasSalt:
		return errors.New("--add-scram: saltedpassword needs the salt that it was made with")
	}
	if c.saltedPassword, err = base64.StdEncoding.DecodeString(salted); err != nil {
		return errors.New("--add-scram: saltedpassword is not base64")
	}
	return nil
}

// record makes the keys of RFC 5802 from the credential.
func (c *credential) record(rnd env.Rand) (*metadata.UserScramCredentialRecord, error) {
	m := c.mechanism
	if c.iterations < m.minIterations || c.iterations > m.maxIterations {
		return nil, fmt.Errorf("--add-scram: %d iterations are out of range for %s; use %d to %d",
			c.iterations, m.name, m.minIterations, m.maxIterations)
	}
	if c.salt == nil {
		c.salt = randomSalt(rnd)
	}
	if c.saltedPassword == nil {
		var err error
		if c.saltedPassword, err = pbkdf2.Key(m.hash, c.password, c.salt, c.iterations, m.hash().Size()); err != nil {
			return nil, fmt.Errorf("make salted password: %w", err)
		}
	}
	return credentials.ScramRecord(&protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion{
		Name: c.name, Mechanism: m.code, Iterations: int32(c.iterations), Salt: c.salt, SaltedPassword: c.saltedPassword,
	}), nil
}

// randomSalt is 26 letters and digits, as Kafka's: about 134 bits.
func randomSalt(rnd env.Rand) []byte {
	const alphabet = "0123456789abcdefghijklmnopqrstuvwxyz"
	b := make([]byte, 26)
	for i := range b {
		b[i] = alphabet[rnd.IntN(len(alphabet))]
	}
	return b
}
