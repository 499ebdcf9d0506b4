package access

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// The values of --client.
const (
	javaClient       = "java"
	librdkafkaClient = "librdkafka"
	connectClient    = "connect"
	jsonClient       = "json"
)

var clientLibraries = []string{javaClient, librdkafkaClient, connectClient, jsonClient}

// connectPrefixes are those of the clients that a Kafka Connect worker makes for its connectors. They inherit no login.
var connectPrefixes = []string{"producer.", "consumer.", "admin."}

// clientFile is where a user's password goes. It is opened before the user is created.
type clientFile struct {
	library    string
	out        io.Writer
	file       *os.File  // of --file
	original   *original // of --from
	caFile     string    // the authorities of a copy for librdkafka, once they are written
	mayBeValid bool      // the cluster has got the file's password, and has not refused it
}

func openClientFile(s *command.Streams, cmd *cobra.Command, user string) (_ *clientFile, err error) {
	c := &clientFile{library: command.Text(cmd, "client"), out: s.Out}
	if !slices.Contains(clientLibraries, c.library) {
		return nil, command.Usagef("--client %q: use one of %s", c.library, strings.Join(clientLibraries, ", "))
	}
	if command.Given(cmd, "from") {
		if c.original, err = readOriginal(command.Text(cmd, "from"), user); err != nil {
			return nil, err
		}
	}
	if !command.Given(cmd, "file") {
		return c, closeToOthers(s.Out)
	}
	path := command.Text(cmd, "file")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s exists, and may have the only copy of a password; name a new file", path)
	}
	c.out, c.file = file, file
	return c, err
}

// closeToOthers protects a file that the shell has just created for standard output.
func closeToOthers(out io.Writer) error {
	file, isFile := command.FileOf(out)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() > 0 || info.Mode().Perm()&0o077 == 0 {
		return nil
	}
	if err := file.Chmod(0o600); err != nil {
		return fmt.Errorf("other users could read the password in the output's file: %w; use --file", err)
	}
	return nil
}

func (c *clientFile) text(l *login) (string, error) {
	switch {
	case c.original != nil && c.original.library == jsonClient:
		return l.jsonWithTrust(c.original.settings)
	case c.original != nil:
		if err := c.writeAuthorities(l); err != nil {
			return "", err
		}
		return c.original.withTrust(l), nil
	case c.library == librdkafkaClient:
		return l.forLibrdkafka(), nil
	case c.library == connectClient:
		return l.forConnect(), nil
	case c.library == jsonClient:
		return l.forJSON()
	}
	return l.forJava(), nil
}

func (c *clientFile) write(l *login) error {
	text, err := c.text(l)
	if err != nil {
		return err
	}
	_, err = io.WriteString(c.out, text)
	if err == nil && c.file != nil {
		err = c.file.Sync()
	}
	return err
}

// writeAuthorities gives a copy for librdkafka a file with the CAs of both clusters, beside it.
func (c *clientFile) writeAuthorities(l *login) (err error) {
	if c.original.library != librdkafkaClient || len(l.trust.pem) == 0 {
		return nil
	}
	if c.file == nil {
		return command.Usage("librdkafka reads the CAs from a second file, which goes beside the first; add --file")
	}
	if l.trust.file, err = filepath.Abs(c.file.Name() + ".ca.pem"); err != nil {
		return err
	}
	file, err := os.OpenFile(l.trust.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	c.caFile = l.trust.file
	_, err = file.Write(l.trust.pem)
	return errors.Join(err, file.Sync(), file.Close())
}

// name is for messages.
func (c *clientFile) name() string {
	if c.file == nil {
		return "the printed client file"
	}
	return c.file.Name()
}

// discardIfInvalid closes the file, and removes it if the cluster cannot have its password.
func (c *clientFile) discardIfInvalid() {
	if c.file == nil {
		return
	}
	_ = c.file.Close() // write has synced it
	if c.mayBeValid {
		return
	}
	_ = os.Remove(c.file.Name())
	if c.caFile != "" {
		_ = os.Remove(c.caFile)
	}
}

func (l *login) commonLines() string {
	return "bootstrap.servers=" + strings.Join(l.servers, ",") + "\n" + l.protocolLines("")
}

func (l *login) protocolLines(prefix string) string {
	return fmt.Sprintf("%ssecurity.protocol=%s\n%[1]ssasl.mechanism=%[3]s\n", prefix, l.protocol, l.mechanism)
}

const scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"

func (l *login) jaasConfig() string {
	return fmt.Sprintf("%s required username=%q password=%q;", scramModule, l.user, l.password)
}

func (l *login) forJava() string { return l.commonLines() + l.javaLines("") }

func (l *login) forConnect() string {
	text := l.forJava()
	for _, prefix := range connectPrefixes {
		text += l.protocolLines(prefix) + l.javaLines(prefix)
	}
	return text
}

func (l *login) javaLines(prefix string) string {
	text := prefix + "sasl.jaas.config=" + l.jaasConfig() + "\n"
	if len(l.trust.pem) > 0 {
		text += prefix + "ssl.truststore.type=PEM\n" + prefix + "ssl.truststore.certificates=" + certs.PropertyValue(l.trust.pem) + "\n"
	}
	return text
}

// forLibrdkafka names the CA's file, because the files of kcat and its kind have no values of several lines.
func (l *login) forLibrdkafka() string {
	text := "# SCRAM needs librdkafka 2.6.1 or later.\n" + l.commonLines() + fmt.Sprintf("sasl.username=%s\nsasl.password=%s\n", l.user, l.password)
	switch {
	case l.trust.file != "":
		text += "# On another machine, copy this file too, and correct its path.\nssl.ca.location=" + l.trust.file + "\n"
	case len(l.trust.pem) > 0:
		text += "# Save these lines, without the #, as ca.pem.\n#" + strings.ReplaceAll(strings.TrimSpace(string(l.trust.pem)), "\n", "\n#") + "\nssl.ca.location=ca.pem\n"
	}
	return text
}

// trust is the authorities that the administrator's client trusts; none if it relies on the system's.
type trust struct {
	pem  []byte
	file string // has these certificates and nothing else; "" if no such file is known
}

func readTrust(props map[string]string, adminFile string) (trust, error) {
	store, err := certs.Open(config.ClientView(props), slog.New(slog.DiscardHandler))
	if err != nil {
		return trust{}, err
	}
	t := trust{pem: store.TrustedPEM()}
	for _, path := range []string{props["ssl.truststore.location"], filepath.Join(filepath.Dir(adminFile), "ca.pem")} {
		text, _ := config.ReadReferencedFile(path) // these are only guesses
		if len(text) > 0 && bytes.Equal(certs.EncodeCertificates(certs.ParseCertificates(text)...), t.pem) && !bytes.Contains(text, []byte("PRIVATE KEY")) && len(t.pem) > 0 {
			t.file, err = filepath.Abs(path)
			break
		}
	}
	return t, err
}
