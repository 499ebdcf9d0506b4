package setup

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// These tests have one host, which does not run. test/manual changes the CA of running nodes.

var stepLines = map[string]string{
	stepTrust: "--new-ca trust",
	stepSign:  "--new-ca sign --clients-trust-both --skip-host 127.0.0.1",
	stepDrop:  "--new-ca drop --skip-host 127.0.0.1",
}

// newStoppedMachine has ports at which nothing listens.
func newStoppedMachine(t *testing.T) *machine {
	m := newMachine(t, "127.0.0.1")
	text := read(t, m.source(settingsFile))
	for _, port := range []string{brokerPort, controllerPort} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer l.Close()
		text = strings.ReplaceAll(text, ":"+port, fmt.Sprint(":", l.Addr().(*net.TCPAddr).Port))
	}
	write(t, m.source(settingsFile), text)
	return m
}

func (m *machine) take(steps ...string) {
	m.t.Helper()
	for _, step := range steps {
		runIn(m.t, m.cluster, stepLines[step])
	}
}

// installAsEarlierRelease leaves a receipt that lists no authorities, as that of release 0.14.
func (m *machine) installAsEarlierRelease() {
	m.install()
	write(m.t, m.file(receiptFile), strings.Replace(read(m.t, m.file(receiptFile)), `"authorities"`, `"ignored"`, 1))
}

// caFlags are those that the host's install.sh passes on.
func (m *machine) caFlags() []string {
	_, rest, _ := strings.Cut(read(m.t, m.source(installFile)), "$confirmed \\\n")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(line)
}

func (m *machine) signer() *x509.Certificate {
	a, err := certs.LoadAuthority([]byte(read(m.t, filepath.Join(m.cluster, caFile))), []byte(read(m.t, filepath.Join(m.cluster, caKeyFile))))
	check(m.t, err)
	return certificateOf(a)
}

func otherCA(t *testing.T) (*x509.Certificate, string) {
	a, err := certs.NewAuthority(time.Now().Add(time.Hour))
	check(t, err)
	return certificateOf(a), string(a.PEM)
}

func wantTrust(t *testing.T, path string, want ...*x509.Certificate) {
	t.Helper()
	text := []byte(read(t, path))
	if inline := property(text, inlineTrust); inline != "" {
		text = []byte(inline)
	}
	got := authoritiesIn(text)
	if len(got) != len(want) || len(selected(want, func(c *x509.Certificate) bool { return slices.ContainsFunc(got, c.Equal) })) != len(want) {
		t.Errorf("%s has %d authorities, which are not the %d wanted ones", path, len(got), len(want))
	}
}

func wantIssuer(t *testing.T, keyStore string, ca *x509.Certificate) {
	t.Helper()
	_, err := certs.IssuedBy([]byte(keyStore), certs.EncodeCertificates(ca))
	check(t, err)
}

func (m *machine) adminKey() string {
	text := []byte(read(m.t, filepath.Join(m.cluster, adminFile)))
	return property(text, adminKey) + "\n" + property(text, adminChain)
}

func TestTheStepsChangeTheCAAndKeepTheUsers(t *testing.T) {
	m := newStoppedMachine(t)
	m.installAsEarlierRelease()
	onHost, onHostPEM := otherCA(t)
	inMaster, inMasterPEM := otherCA(t)
	const unreadable = "# the partner\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	write(t, m.file(caFile), read(t, m.file(caFile))+unreadable+strings.TrimSpace(onHostPEM))
	write(t, m.source(caFile), read(t, m.source(caFile))+inMasterPEM)
	for range 2 {
		old := m.signer()
		m.take(stepTrust)
		next := certs.ParseCertificates([]byte(read(t, filepath.Join(m.cluster, newKeyFile))))[0]
		for _, c := range []struct {
			step    string
			signer  *x509.Certificate
			trusted []*x509.Certificate
		}{{stepTrust, old, []*x509.Certificate{old, next}}, {stepSign, next, []*x509.Certificate{old, next}}, {stepDrop, next, []*x509.Certificate{next}}} {
			m.take(c.step)
			m.install(m.caFlags()...)
			before := contents(t, m.cluster)
			m.take(c.step)
			if got, out := changed(before, contents(t, m.cluster)), m.install(m.caFlags()...); got+out != "" {
				t.Errorf("the repeated %s has changed %q, and its installation has printed %q", c.step, got, out)
			}
			wantTrust(t, m.file(caFile), append(c.trusted, onHost, inMaster)...)
			wantTrust(t, filepath.Join(m.cluster, caFile), c.trusted...)
			wantTrust(t, filepath.Join(m.cluster, adminFile), c.trusted...)
			wantIssuer(t, read(t, m.file(keyStoreFile)), c.signer)
			wantIssuer(t, m.adminKey(), c.signer)
		}
	}
	if !strings.Contains(read(t, m.file(caFile)), unreadable) || exists(filepath.Join(m.cluster, newKeyFile)) {
		t.Error("the user's text is gone, or the second copy of the key is not")
	}
}

func TestOtherAuthoritiesAreEditedOnEitherSide(t *testing.T) {
	m := newStoppedMachine(t)
	own := read(t, m.source(caFile))
	first, firstPEM := otherCA(t)
	_, secondPEM := otherCA(t)
	m.install()
	write(t, m.source(caFile), own+firstPEM+secondPEM)
	m.install()
	write(t, m.file(caFile), strings.Replace(read(t, m.file(caFile)), secondPEM, "", 1))
	m.install()
	wantTrust(t, m.file(caFile), m.signer(), first)
	write(t, m.source(caFile), own+secondPEM)
	m.install()
	wantTrust(t, m.file(caFile), m.signer())
}

func TestASkippedHostCatchesUpInOneInstallation(t *testing.T) {
	m := newStoppedMachine(t)
	m.installAsEarlierRelease()
	m.take(stepTrust, stepSign, stepDrop, stepTrust, stepSign, stepDrop)
	m.install(m.caFlags()...)
	wantTrust(t, m.file(caFile), m.signer())
	wantIssuer(t, read(t, m.file(keyStoreFile)), m.signer())
}

func TestAnOutdatedCopyBringsNoCABack(t *testing.T) {
	m := newStoppedMachine(t)
	m.install()
	var copies []*machine
	for _, step := range caSteps {
		stale := &machine{t, filepath.Join(t.TempDir(), "copy"), m.to}
		check(t, os.CopyFS(stale.cluster, os.DirFS(m.cluster)))
		copies = append(copies, stale)
		m.take(step)
		if step != stepDrop { // the new script with the old certificates, as after an interrupted scp
			stale.refuses("127.0.0.1", "different steps", m.caFlags()...)
		}
		m.install(m.caFlags()...)
		for _, stale := range copies {
			stale.refuses("127.0.0.1", "from before the last step", stale.caFlags()...)
		}
	}
}

// TestAnInterruptedStepCanBeRepeated stops each step after each of its writes.
func TestAnInterruptedStepCanBeRepeated(t *testing.T) {
	thorough.Only(t)
	m := newStoppedMachine(t)
	write(t, filepath.Join(m.cluster, "app.pem"), read(t, filepath.Join(m.cluster, caFile)))
	for i, step := range caSteps {
		for done, isLast := 0, false; !isLast; done++ {
			cut := &machine{t, filepath.Join(t.TempDir(), "copy"), filepath.Join(t.TempDir(), "node")}
			check(t, os.CopyFS(cut.cluster, os.DirFS(m.cluster)))
			d := &directory{path: cut.cluster}
			check(t, d.prepare(t.Context(), &request{ca: caRequest{step: step, skipped: []string{"127.0.0.1"}, areClientsDone: true}}, time.Now()))
			isLast = done == len(d.plan)
			check(t, d.plan[:done].apply())
			cut.take(caSteps[i:]...)
			for _, name := range []string{caFile, adminFile, "app.pem", "127.0.0.1/" + caFile} {
				wantTrust(t, filepath.Join(cut.cluster, name), cut.signer())
			}
			wantIssuer(t, read(t, cut.source(keyStoreFile)), cut.signer())
			wantIssuer(t, cut.adminKey(), cut.signer())
		}
		m.take(step)
	}
}

func TestARefusedStepChangesNothing(t *testing.T) {
	m := newStoppedMachine(t)
	refuses := func(args, want string) {
		t.Helper()
		before := contents(t, m.cluster)
		_, err := tryInit(m.cluster, args)
		wantError(t, err, want)
		if got := changed(before, contents(t, m.cluster)); got != "" {
			t.Errorf("ottla init %s has changed %s", args, got)
		}
	}
	refuses(stepLines[stepSign], "the next one is trust")
	refuses(stepLines[stepDrop], "the next one is trust")
	refuses("--new-ca rotate", "the steps are")
	refuses("--new-ca=", "the steps are")
	refuses("--new-ca trust 127.0.0.1", "leave out 127.0.0.1")
	refuses("--new-ca trust --add", "--add")
	refuses("--new-ca trust --skip-host 127.0.0.1", "contacts no host")
	refuses("--new-ca trust --clients-trust-both", "only for --new-ca sign")
	refuses("--skip-host 127.0.0.1", "--skip-host needs --new-ca")
	refuses("--new-ca trust --clients "+t.TempDir(), "has no CA of this cluster")
	refuses("--new-ca trust --clients "+m.file("absent"), "no such file")
	m.take(stepTrust)
	refuses(stepLines[stepDrop], "the next one is sign")
	refuses("--new-ca sign --clients-trust-both", "if it is dead, add --skip-host 127.0.0.1")
	refuses("--new-ca sign --skip-host 127.0.0.1", "add --clients-trust-both")
	refuses(stepLines[stepSign]+",typo", "typo, which is no host")
	key := filepath.Join(m.cluster, newKeyFile)
	check(t, os.Rename(key, key+".away"))
	refuses(stepLines[stepSign], "restore these files")
	check(t, os.Rename(key+".away", key))
	m.take(stepSign)
	refuses(stepLines[stepTrust], "the next one is drop")
	m.take(stepDrop)
	refuses(stepLines[stepSign], "the next one is trust")
	layout := filepath.Join(m.cluster, layoutFile)
	write(t, layout, strings.Replace(read(t, layout), `"drop"`, `"$(drop)"`, 1))
	refuses("", "list of CAs is damaged")

	_, err := tryInit(m.file("absent"), stepLines[stepTrust])
	wantError(t, err, "run this command in the cluster's directory")
}

func TestAChangeIsNotCalledCompleteUnlessTheClusterHasListedItsNodes(t *testing.T) {
	m := newStoppedMachine(t)
	m.take(stepTrust, stepSign, stepDrop)
	const want = "Not checked: any node that ottla-init.json lacks, 127.0.0.1."
	if out := runIn(t, m.cluster, stepLines[stepDrop]); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q:\n%s", want, out)
	}
}

func TestAHostThatIsAddedDuringAChangeTrustsBothCAs(t *testing.T) {
	m := newStoppedMachine(t)
	old := m.signer()
	m.take(stepTrust)
	if out := runIn(t, m.cluster, "--add b c"); !strings.Contains(out, "has stopped after the step trust") {
		t.Errorf("no word of the change: %s", out)
	}
	wantTrust(t, filepath.Join(m.cluster, "c", caFile), old, certs.ParseCertificates([]byte(read(t, filepath.Join(m.cluster, newKeyFile))))[0])
	wantIssuer(t, read(t, filepath.Join(m.cluster, "c", keyStoreFile)), old)
}

func TestClientFilesKeepAllButTheOldCA(t *testing.T) {
	m := newStoppedMachine(t)
	own := read(t, filepath.Join(m.cluster, caFile))
	standby, standbyPEM := otherCA(t)
	elsewhere := t.TempDir()
	const login = "# mine\nsasl.jaas.config=x required password=\"p\";\n"
	updated := map[string]string{
		filepath.Join(m.cluster, "both.properties"): login + inlineTrust + "=" + certs.PropertyValue([]byte(own+standbyPEM)) + "\n",
		filepath.Join(m.cluster, "one-line.conf"):   login + inlineTrust + "=" + strings.ReplaceAll(own+standbyPEM, "\n", " ") + "\n",
		filepath.Join(m.cluster, "both.ca.pem"):     login + own + standbyPEM + "\n# the end\n",
		filepath.Join(elsewhere, "app.pem"):         login + standbyPEM + own,
	}
	kept := map[string]string{
		filepath.Join(m.cluster, "standby.pem"):   standbyPEM,
		filepath.Join(m.cluster, "key-store.pem"): read(t, m.source(keyStoreFile)) + own,
		filepath.Join(m.cluster, "backup.tar"):    "app.properties\x00\x00\n" + inlineTrust + "=" + certs.PropertyValue([]byte(own)) + "\n\x00\x00",
		filepath.Join(m.cluster, "secret.yaml"):   "data:\n  app.properties: |\n    " + inlineTrust + "=" + strings.ReplaceAll(own, "\n", " ") + "\n",
		filepath.Join(m.cluster, "app.toml"):      fmt.Sprintf("%s = %q\n", inlineTrust, own),
		filepath.Join(m.cluster, "deploy.sh"):     "cat >ca.pem <<END\n" + own + "END\n",
	}
	for _, files := range []map[string]string{updated, kept} {
		for path, text := range files {
			write(t, path, text)
		}
	}
	worker, program := filepath.Join(m.cluster, "worker.properties"), filepath.Join(m.cluster, "program.json")
	write(t, worker, fmt.Sprintf("%s=%s\nproducer.%[1]s=%[2]s\nconsumer.%[1]s=%[3]s\n", inlineTrust, certs.PropertyValue([]byte(own)), certs.PropertyValue([]byte(standbyPEM))))
	const inJSON = `{"z": 1.0, "ssl.ca.pem" : %q, "a": "b"}`
	write(t, program, fmt.Sprintf(inJSON, standbyPEM+own))
	link := filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(filepath.Join(elsewhere, "app.pem"), link))
	check(t, os.Chmod(link, 0o640))
	m.take(caSteps...)
	runIn(t, m.cluster, stepLines[stepDrop]+" --clients "+link)
	for path := range updated {
		wantTrust(t, path, m.signer(), standby)
		if !strings.HasPrefix(read(t, path), login) {
			t.Errorf("%s has lost its other lines", path)
		}
	}
	current := read(t, filepath.Join(m.cluster, caFile))
	for prefix, want := range map[string]string{"": current, "producer.": current, "consumer.": standbyPEM} {
		if got := property([]byte(read(t, worker)), prefix+inlineTrust); got != strings.TrimSpace(want) {
			t.Errorf("%s%s is %s", prefix, inlineTrust, got)
		}
	}
	if got := read(t, program); got != fmt.Sprintf(inJSON, standbyPEM+current) {
		t.Errorf("the file in JSON is %s", got)
	}
	for path, text := range kept {
		if read(t, path) != text {
			t.Errorf("%s has changed", path)
		}
	}
	if info, err := os.Stat(filepath.Join(elsewhere, "app.pem")); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the file behind the link has lost its mode (%v)", err)
	}
}
