package access

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// original is the client file of --from, whose login a second cluster gets.
type original struct {
	login
	path, library string
	text          []byte
	settings      map[string]any // of a file in JSON
	prefixes      []string       // of the logins in a file for Java, which has several if it is a Connect worker's
}

func readOriginal(path, user string) (*original, error) {
	o := &original{path: path}
	if err := o.read(); err != nil {
		return nil, fmt.Errorf("read --from %s: %w", path, err)
	}
	if o.password == "" || !strings.HasPrefix(o.mechanism, "SCRAM-") {
		return nil, fmt.Errorf("--from %s has no SCRAM password; name the application's client file, as ottla users add writes it", path)
	}
	if o.user != user {
		return nil, fmt.Errorf("--from %s is the file of user %q, not of %s", path, o.user, user)
	}
	return o, nil
}

func (o *original) read() (err error) {
	if o.text, err = admin.ReadFileOrPipe(o.path); err != nil {
		return err
	}
	props := librdkafkaSettings(o.text)
	switch text := bytes.TrimSpace(config.Editable(o.text)); {
	case bytes.HasPrefix(text, []byte("{")):
		props, err = o.readForJSON(text)
	case props["sasl.username"] != "":
		err = o.readForLibrdkafka(props)
	default:
		props, err = o.readForJava()
	}
	o.servers = items(props["bootstrap.servers"])
	o.protocol = strings.ToUpper(config.Trim(props["security.protocol"]))
	o.mechanism = config.Trim(cmp.Or(props["sasl.mechanism"], props["sasl.mechanisms"]))
	return err
}

// librdkafkaSettings reads lines of KEY=VALUE, in which a backslash is no escape.
func librdkafkaSettings(text []byte) map[string]string {
	props := map[string]string{}
	for line := range strings.Lines(string(config.Editable(text))) {
		key, value, _ := strings.Cut(line, "=")
		props[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return props
}

func (o *original) readForLibrdkafka(props map[string]string) error {
	o.library = librdkafkaClient
	o.user = props["sasl.username"]
	o.password = props["sasl.password"]
	if props["ssl.ca.location"] == "" {
		return nil
	}
	text, err := config.ReadReferencedFile(props["ssl.ca.location"])
	if err != nil {
		return fmt.Errorf("ssl.ca.location: %w", err)
	}
	o.trust.pem = certs.EncodeCertificates(certs.ParseCertificates(text)...)
	return nil
}

func (o *original) readForJava() (map[string]string, error) {
	o.library = javaClient
	props, err := admin.ReadProperties(o.path)
	if err != nil {
		return nil, err
	}
	o.prefixes = []string{""}
	for _, prefix := range connectPrefixes {
		if props[prefix+"ssl.truststore.certificates"] != "" || props[prefix+"ssl.truststore.location"] != "" {
			o.prefixes = append(o.prefixes, prefix)
		}
	}
	options := scramOptions(props)
	o.user = options["username"]
	o.password = options["password"]
	o.trust, err = readTrust(props, o.path)
	return props, err
}

// applyTo gives this cluster's login the original's password, and the authorities of both clusters.
func (o *original) applyTo(l *login) error {
	if o.protocol != l.protocol || !slices.Contains(l.mechanisms, o.mechanism) {
		return fmt.Errorf("%s logs in with %s and %s, but this cluster's listener takes %s and %s, so one file cannot serve both; "+
			"make the listeners alike, or choose another with --listener", o.path, o.protocol, o.mechanism, l.protocol, strings.Join(l.mechanisms, " or "))
	}
	if (len(o.trust.pem) == 0) != (len(l.trust.pem) == 0) {
		return fmt.Errorf("only one of %s and --command-config has a trust store, and a client file cannot add a CA to those of the system; "+
			"give the other file its cluster's CA as a trust store too", o.path)
	}
	both := certs.ParseCertificates(o.trust.pem)
	for _, authority := range certs.ParseCertificates(l.trust.pem) {
		if !slices.ContainsFunc(both, func(c *x509.Certificate) bool { return c.Equal(authority) }) {
			both = append(both, authority)
		}
	}
	l.trust = trust{pem: certs.EncodeCertificates(both...)}
	namesThisCluster := slices.ContainsFunc(o.servers, func(address string) bool { return slices.Contains(l.servers, address) })
	if namesThisCluster && bytes.Equal(l.trust.pem, o.trust.pem) {
		return errors.New(o.path + " is already for this cluster; name the second cluster's administrator with --command-config. Nothing was changed")
	}
	l.mechanism = o.mechanism
	l.password = o.password
	return nil
}

// withTrust returns the original with the login's authorities. Its addresses and the user's own lines stay.
func (o *original) withTrust(l *login) string {
	text := config.Editable(o.text)
	switch {
	case len(l.trust.pem) == 0:
	case o.library == librdkafkaClient:
		text = config.SetProperty(text, "ssl.ca.location", l.trust.file)
	default:
		for _, prefix := range o.prefixes {
			text = config.ReplaceProperty(text, prefix+"ssl.truststore.location", "")
			text = config.ReplaceProperty(text, prefix+"ssl.truststore.password", "")
			text = config.SetProperty(text, prefix+"ssl.truststore.type", "PEM")
			text = config.SetProperty(text, prefix+"ssl.truststore.certificates", certs.PropertyValue(l.trust.pem))
		}
	}
	note := "# This login also works at " + strings.Join(l.servers, ",") + "\n"
	return note + strings.Replace(string(text), note, "", 1)
}
