package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The files of the directory, and of each host's directory in it.
const (
	layoutFile = "ottla-init.json"
	lockFile   = ".lock"
	caKeyFile  = "ca.key"
	caFile     = "ca.pem"
	adminFile  = "admin.properties"
	// newKeyFile has the key and the certificate of a new CA, until that signs.
	newKeyFile = "new-ca.key"

	keyStoreFile = "node.pem"
	settingsFile = "server.properties"
	installFile  = "install.sh"
	// brokersFile has the addresses of the other brokers, one on a line.
	brokersFile = "brokers"
	// grownFile is in the directory of a single node once hosts have been added to it.
	grownFile = "has-peers"
)

// ignoredByGit names the exceptions, because the guide also puts the applications' passwords into the directory.
const ignoredByGit = "# Keys and passwords stay out of Git.\n*\n!*/\n!.gitignore\n" +
	"!" + layoutFile + "\n!" + caFile + "\n!" + settingsFile + "\n!" + installFile + "\n!" + grownFile + "\n"

const (
	nodeName  = "ottla-node"
	adminName = "ottla-admin"

	authorityYears = 10
)

// directory is one run of ottla init.
type directory struct {
	layout
	path      string
	isNew     bool
	authority *certs.Authority    // of caKeyFile
	successor *certs.Authority    // of newKeyFile, or nil
	known     []*x509.Certificate // of caFile and newKeyFile
	notAfter  time.Time           // of the certificates that this run issues

	hasOneController bool // also after the user's edits

	added, issued []*host
	plan          plan

	step                string // of --new-ca
	isRepeated          bool
	hasOtherClients     bool     // the step has got --clients
	outdated, unchecked []string // the nodes that trust an old CA, and those that nothing has asked
	clientFiles         []string // those that this run changes
	warnings            []string
}

// writeDirectory creates a cluster's directory, adds hosts to it, renews its certificates, or changes its CA.
func writeDirectory(ctx context.Context, path string, r *request, now time.Time) (*directory, error) {
	d := &directory{path: path, isNew: !exists(filepath.Join(path, layoutFile))}
	if d.isNew { // so that a refused command line leaves no directory behind
		if r.adds {
			return nil, fmt.Errorf("--add: %s has no %s, so there is no cluster to add to; run this command in the cluster's directory, "+
				"or name that with --dir. To create a cluster, leave out --add", path, layoutFile)
		}
		if r.ca.step != "" {
			return nil, fmt.Errorf("--new-ca: %s has no %s; run this command in the cluster's directory, or name that with --dir", path, layoutFile)
		}
		_, err := new(layout).extend(r)
		if err != nil {
			return nil, err
		}
		if err := d.create(); err != nil {
			return nil, err
		}
	}
	lock, err := real.New(real.Options{}).FS().Lock(d.file(lockFile))
	if err != nil {
		return nil, fmt.Errorf("lock %s against another ottla init: %w", path, err)
	}
	defer lock.Close()
	d.isNew = !exists(d.file(layoutFile))
	if err := d.prepare(ctx, r, now); err != nil {
		return nil, err
	}
	return d, d.plan.apply()
}

func (d *directory) file(names ...string) string {
	return filepath.Join(append([]string{d.path}, names...)...)
}

func (d *directory) create() error {
	entries, err := os.ReadDir(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.Name() != lockFile && e.Name() != ".git" {
			return fmt.Errorf("%s has %s but no %s, so nothing was written; restore that file, or name an empty directory with --dir", d.path, e.Name(), layoutFile)
		}
	}
	return os.MkdirAll(d.path, 0o700)
}

// prepare makes the plan. The CA and the layout come first, so that another run can complete an interrupted one.
func (d *directory) prepare(ctx context.Context, r *request, now time.Time) (err error) {
	if d.isNew {
		err = d.generate(now)
	} else {
		err = d.load(ctx, r, now)
	}
	if err != nil {
		return err
	}
	if err := d.checkIntent(r); err != nil {
		return err
	}
	model := d.readModel()
	if d.added, err = d.extend(r); err != nil {
		return err
	}
	for _, h := range d.added {
		if exists(d.file(h.Name, settingsFile)) || exists(d.file(h.Name, installFile)) {
			return fmt.Errorf("%s has the files of an earlier node, and %s would get the new id %d; move that directory away. Nothing was changed", d.file(h.Name), h.Name, h.ID)
		}
	}
	d.hasOneController = d.isSingle() && (model == nil || model.err != nil || len(model.cfg.QuorumBootstrapServer) == 1)
	text, err := json.MarshalIndent(d.layout, "", "  ")
	if err != nil {
		return err
	}
	d.plan.write(d.file(layoutFile), append(text, '\n'), 0o644)
	if err := d.planSigner(); err != nil {
		return err
	}
	d.plan.writeIfMissing(d.file(".gitignore"), []byte(ignoredByGit), 0o644)
	d.planGrownFile()
	return d.planFiles(r, model, now)
}

// planGrownFile marks the only controller of a cluster that has further hosts.
func (d *directory) planGrownFile() {
	if d.isSingle() && len(d.Hosts) > 1 {
		const why = "While this file exists, install.sh does not let this host found the cluster without asking other controllers.\n"
		d.plan.writeIfMissing(d.file(d.Hosts[0].Name, grownFile), []byte(why), 0o644)
	}
}

// planFiles ends with ca.pem, which so keeps a dropped CA until no key of that CA is left to recognize.
func (d *directory) planFiles(r *request, m *model, now time.Time) error {
	if now.After(d.authority.NotAfter()) && d.step != stepTrust {
		return fmt.Errorf("the CA in %s expired on %s, so it can sign nothing; replace it with ottla init --new-ca, as %s shows",
			d.file(caFile), d.authority.NotAfter().Format(time.DateOnly), newCAPage)
	}
	d.notAfter = now.AddDate(1, 0, 0)
	if d.notAfter.After(d.authority.NotAfter()) {
		d.notAfter = d.authority.NotAfter()
	}
	renewsAll := len(d.added) == 0 && d.step == ""
	for _, h := range d.Hosts {
		isDue := renewsAll || slices.Contains(d.added, h) || len(r.names[h.Name]) > 0
		if isDue || (!d.CAs.isEmpty() && !d.hasCurrentKey(h)) {
			d.issued = append(d.issued, h)
			if err := d.planHost(h, m); err != nil {
				return err
			}
		}
		if err := d.planTrustStore(d.file(h.Name, caFile)); err != nil {
			return err
		}
		d.planInstaller(h)
	}
	if renewsAll || !d.CAs.isEmpty() || !exists(d.file(adminFile)) {
		if err := d.planAdmin(renewsAll); err != nil {
			return err
		}
	}
	if d.step != "" {
		if err := d.planClientFiles(r.ca.clientPaths); err != nil {
			return err
		}
	}
	if d.isNew {
		return nil
	}
	return d.planTrustStore(d.file(caFile))
}

// hasCurrentKey reports whether the CA that signs now has issued a host's key.
func (d *directory) hasCurrentKey(h *host) bool {
	certificate, _ := readKeyStore(d.file(h.Name, keyStoreFile), d.authority.PEM) // planHost reports the error
	return certificate != nil
}

// checkIntent keeps the hosts of a second cluster from joining the one whose directory happens to be here.
func (d *directory) checkIntent(r *request) error {
	newHosts := slices.DeleteFunc(slices.Concat(r.controllers, r.hosts), func(name string) bool { return d.host(name) != nil })
	switch {
	case d.isNew:
	case r.adds && len(newHosts) == 0:
		return command.Usagef("--add names no host that is new to cluster %s; to renew the certificates, leave out --add", d.ClusterID)
	case !r.adds && len(newHosts) > 0:
		return fmt.Errorf("the directory %q already has cluster %s, without %s. To add brokers to that cluster, use --add; "+
			"to create another cluster, name a new directory with --dir; to correct a mistyped name, see %s. Nothing was changed",
			d.path, d.ClusterID, strings.Join(newHosts, ", "), command.ManualURL+"guide/three-nodes.md#start-over")
	}
	return nil
}

func (d *directory) generate(now time.Time) (err error) {
	d.ClusterID = uuid.Draw(func(b []byte) { _, _ = rand.Read(b) }).String() // it never fails
	if d.authority, err = certs.NewNamedAuthority(authorityName(d.ClusterID), now.AddDate(authorityYears, 0, 0)); err != nil {
		return err
	}
	key, err := d.authority.KeyPEM()
	d.plan.write(d.file(caKeyFile), key, 0o600)
	d.plan.write(d.file(caFile), d.authority.PEM, 0o644)
	return err
}

func (d *directory) load(ctx context.Context, r *request, now time.Time) error {
	if err := d.loadLayout(); err != nil {
		return fmt.Errorf("read %s: %w; correct it, or restore it from a copy. Nothing was changed", d.file(layoutFile), err)
	}
	if err := d.loadAuthorities(); err != nil || r.ca.step == "" {
		return err
	}
	return d.takeStep(ctx, r.ca, now)
}

// loadLayout checks the names, because they become paths and words of a script.
func (d *directory) loadLayout() error {
	text, err := os.ReadFile(d.file(layoutFile))
	if err == nil {
		text, err = config.DecodeText(text)
	}
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields() // a rewrite would drop them
	if err := decoder.Decode(&d.layout); err != nil {
		return err
	}
	if !jsontext.Value(text).IsValid() { // a rewrite would drop that too
		return errors.New("it has a field twice, or text after its end")
	}
	if _, err := uuid.Parse(d.ClusterID); err != nil || len(d.Hosts) == 0 || slices.Contains(d.Hosts, nil) {
		return errors.New("it lacks the cluster's id or its hosts")
	}
	for _, h := range d.Hosts {
		if name, _ := hostName(h.Name); name == "" || name != h.Name {
			return fmt.Errorf("%q is no host name", h.Name)
		}
	}
	if len(d.CAs.Subjects) != len(d.CAs.Fingerprints) {
		return errDamagedHistory
	}
	return d.CAs.check()
}

func (d *directory) planHost(h *host, m *model) error {
	path := d.file(h.Name, keyStoreFile)
	names := append([]string{h.Name}, h.OtherNames...)
	old, err := readKeyStore(path, d.ownPEM())
	if err != nil {
		return err
	}
	if old != nil { // a running node refuses a certificate that lacks one of its names
		names = append(names, namesOf(old)...)
	}
	keyStore, err := d.authority.Issue(nodeName, d.notAfter, withoutRepeats(names)...)
	if err != nil {
		return err
	}
	settings, err := d.settings(h, m)
	if err != nil {
		return err
	}
	d.plan.write(path, keyStore, 0o600)
	d.plan.writeIfMissing(d.file(h.Name, settingsFile), settings, 0o600) // it may come to hold passwords
	return nil
}

// planInstaller rewrites the files that hold no edit of the user, so that they follow the release and the added hosts.
func (d *directory) planInstaller(h *host) {
	others := d.addresses(brokerPort, func(other *host) bool { return other.IsBroker && other != h })
	d.plan.write(d.file(h.Name, brokersFile), []byte(strings.Join(others, "\n")+"\n"), 0o644)
	d.plan.write(d.file(h.Name, installFile), d.render(installFile, h), 0o755)
}

func withoutRepeats(list []string) (distinct []string) {
	for _, item := range list {
		if !slices.Contains(distinct, item) {
			distinct = append(distinct, item)
		}
	}
	return distinct
}

const (
	adminKey   = "ssl.keystore.key"
	adminChain = "ssl.keystore.certificate.chain"
)

// planAdmin replaces only the key, the certificate and the cluster's CAs in an existing file.
func (d *directory) planAdmin(renews bool) error {
	path := d.file(adminFile)
	before, err := os.ReadFile(path)
	text := before
	switch {
	case errors.Is(err, fs.ErrNotExist):
		text = config.SetProperty(d.render(adminFile, d.Hosts[0]), inlineTrust, certs.PropertyValue(d.withCurrentTrust(nil)))
		renews = true
	case err != nil:
		return unreadableKey(path, err)
	default:
		old, err := certs.IssuedBy([]byte(property(text, adminKey)+"\n"+property(text, adminChain)), d.ownPEM())
		if err != nil {
			return unreadableKey(path, err)
		}
		renews = renews || old.CheckSignatureFrom(certificateOf(d.authority)) != nil
		text, _ = d.withClientTrust(text)
	}
	if renews {
		keyStore, err := d.authority.Issue(adminName, d.notAfter)
		if err != nil {
			return err
		}
		key, chain := splitKeyStore(keyStore)
		text = config.SetProperty(text, adminChain, certs.PropertyValue(chain))
		text = config.SetProperty(text, adminKey, certs.PropertyValue(key))
	}
	if !bytes.Equal(text, before) {
		d.plan.write(path, text, 0o600)
	}
	return nil
}
