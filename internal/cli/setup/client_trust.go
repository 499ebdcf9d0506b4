package setup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// This file gives client files the cluster's current CAs. Their passwords and their other authorities stay.

const (
	inlineTrust = "ssl.truststore.certificates"
	// maxClientFile is more than a file with all public CAs has. It keeps a dump or an archive in the directory from being read.
	maxClientFile = 4 << 20
)

// planClientFiles updates the files in the directory that trust one of the cluster's CAs, and those at the user's paths.
func (d *directory) planClientFiles(paths []string) error {
	if _, err := d.planClientsAt(d.path); err != nil {
		return err
	}
	for _, path := range paths {
		found, err := d.planClientsAt(path)
		if err != nil {
			return fmt.Errorf("--clients: %w. Nothing was changed", err)
		}
		if !found {
			return fmt.Errorf("--clients %s has no CA of this cluster, neither inline in properties or JSON nor as a PEM file without a key. "+
				"If a client file refers to a PEM file, name that; into a JKS or PKCS12 store, import %s with keytool; "+
				"edit any other format by hand. Nothing was changed", path, d.file(caFile))
		}
	}
	return nil
}

// planClientsAt takes a file, or the files directly in a directory, and reports whether one of them trusts the cluster.
func (d *directory) planClientsAt(path string) (found bool, _ error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	if !info.IsDir() {
		return d.planClientFile(path)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		isClientFile, err := d.planClientFile(filepath.Join(path, e.Name()))
		if err != nil {
			return false, err
		}
		found = found || isClientFile
	}
	return found, nil
}

func (d *directory) planClientFile(path string) (isClientFile bool, _ error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxClientFile { // such as a link to nothing
		return false, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return false, fmt.Errorf("look for this cluster's CA: %w; make that file readable, or move it away", err)
	}
	if isContainer(text) {
		return false, nil
	}
	updated, isClientFile := d.withClientTrust(text)
	isSame := func(other string) bool {
		otherInfo, err := os.Stat(other)
		return err == nil && os.SameFile(info, otherInfo)
	}
	hasOwnStep := isSame(d.file(caFile)) || isSame(d.file(adminFile))
	if isClientFile && !hasOwnStep && !bytes.Equal(updated, text) && !slices.ContainsFunc(d.clientFiles, isSame) {
		d.plan.rewrite(path, text, updated)
		d.clientFiles = append(d.clientFiles, path)
	}
	return isClientFile, nil
}

// nestedTrust matches an inline trust store that is indented, as in YAML.
var nestedTrust = regexp.MustCompile(`(?m)^[ \t]+[\w.-]*` + regexp.QuoteMeta(inlineTrust) + `\s*[=:]`)

// isContainer reports whether a file only encloses a client file, as an archive or a Kubernetes manifest does. An edit would damage it.
func isContainer(text []byte) bool {
	text = config.Editable(text)
	return bytes.Contains(text, []byte{0}) || nestedTrust.Match(text)
}

// pemEnd matches the end of a PEM text. A CA that is appended to anything else would land outside the quotes of a script or of TOML.
var pemEnd = regexp.MustCompile(`-----(\s|#.*)*$`)

// jsonTrust matches an inline trust store in JSON, under the key of librdkafka or of Java, and captures its value.
var jsonTrust = regexp.MustCompile(`(?:ssl\.ca\.pem|ssl\.truststore\.certificates)"\s*:\s*("(?:\\.|[^"\\])*")`)

// withClientTrust edits each trust store of a file that has a CA of the cluster. The file is JSON, PEM or properties.
func (d *directory) withClientTrust(text []byte) (_ []byte, isClientFile bool) {
	update := func(store string) (_ string, hasChanged bool) {
		if !slices.ContainsFunc(authoritiesIn([]byte(store)), d.CAs.has) || !pemEnd.MatchString(store) {
			return store, false
		}
		isClientFile = true
		updated := string(d.withCurrentTrust([]byte(store)))
		return updated, updated != store
	}
	if json.Valid(config.Editable(text)) {
		text = editJSON(text, update)
		return text, isClientFile
	}
	text = editProperties(text, update)
	isKeyStore := bytes.Contains(text, []byte("PRIVATE KEY")) // its chain may have the CA
	if !isClientFile && !isKeyStore && len(certs.ParseCertificates(text)) > 0 {
		updated, _ := update(string(text))
		text = []byte(updated)
	}
	return text, isClientFile
}

func editJSON(text []byte, update func(string) (string, bool)) []byte {
	return jsonTrust.ReplaceAllFunc(text, func(member []byte) []byte {
		value := jsonTrust.FindSubmatch(member)[1]
		var store string
		_ = json.Unmarshal(value, &store) // the text is valid
		store, hasChanged := update(store)
		if !hasChanged {
			return member
		}
		quoted, _ := json.Marshal(store) // a string never fails
		return slices.Concat(bytes.TrimSuffix(member, value), quoted)
	})
}

// editProperties also takes a key with a prefix, such as Kafka Connect's producer.ssl.truststore.certificates.
func editProperties(text []byte, update func(string) (string, bool)) []byte {
	entries, _ := config.ParseProperties("", text) // most files of the directory are no properties
	for _, e := range entries {
		if !strings.HasSuffix(e.Key, inlineTrust) {
			continue
		}
		if store, hasChanged := update(property(text, e.Key)); hasChanged {
			text = config.SetProperty(text, e.Key, certs.PropertyValue([]byte(strings.ReplaceAll(store, `\`, `\\`))))
		}
	}
	return text
}
