package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
)

// loopbackHosts are all on this machine, because an installation connects to the other brokers.
const loopbackHosts = "127.0.0.1 127.0.0.2 127.0.0.3"

// machine is a host without root.
type machine struct {
	t           *testing.T
	cluster, to string
}

func newMachine(t *testing.T, hosts string) *machine {
	return &machine{t, newCluster(t, hosts), filepath.Join(t.TempDir(), "node")}
}

func (m *machine) clusterID() string {
	d := &directory{path: m.cluster}
	check(m.t, d.loadLayout())
	return d.ClusterID
}

func (m *machine) try(host string, flags ...string) (string, error) {
	return execute(NewInstallFiles, append(flags, "--from", filepath.Join(m.cluster, host), "--to", m.to, "--host", host, "--cluster-id="+m.clusterID())...)
}

// install takes the steps of install.sh before the start.
func (m *machine) install(flags ...string) string {
	m.t.Helper()
	out, err := m.try("127.0.0.1", flags...)
	check(m.t, err)
	cfg, err := config.Load("", []byte(read(m.t, m.file(settingsFile))))
	check(m.t, err)
	world := real.New(real.Options{})
	_, err = format.Format(world.FS(), world.Rand(), format.Options{Config: cfg, ClusterID: m.clusterID(), NoInitialControllers: true, IgnoreFormatted: true})
	check(m.t, err)
	write(m.t, m.file(formattedFile), "")
	return out
}

func (m *machine) refuses(host, want string, flags ...string) {
	m.t.Helper()
	before := contents(m.t, filepath.Dir(m.to))
	_, err := m.try(host, flags...)
	wantError(m.t, err, want)
	if got := changed(before, contents(m.t, filepath.Dir(m.to))); got != "" {
		m.t.Errorf("the refusal has changed %s", got)
	}
}

func (m *machine) file(name string) string { return filepath.Join(m.to, name) }

func (m *machine) source(name string) string { return filepath.Join(m.cluster, "127.0.0.1", name) }

func TestARepeatedInstallationChangesNothing(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	units := t.TempDir()
	m.install("--units", units)
	wantSettings(t, m.to, "", "log.dirs="+m.file("data"), "ssl.keystore.location="+m.file(keyStoreFile))
	if dropIn := read(t, filepath.Join(units, "ottla.service.d/disks.conf")); !strings.HasSuffix(dropIn, "RequiresMountsFor="+m.file("data")+"\n") {
		t.Errorf("the drop-in is %s", dropIn)
	}
	before := contents(t, m.to)
	if out := m.install(); out != "" || changed(before, contents(t, m.to)) != "" {
		t.Errorf("it has changed %q, and printed %q", changed(before, contents(t, m.to)), out)
	}
}

func TestAnOldCopyLeavesTheNewerCertificate(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	m.install()
	old := read(t, m.source(keyStoreFile))
	_, err := writeDirectory(t.Context(), m.cluster, &request{}, time.Now().Add(time.Hour))
	check(t, err)
	renewed := read(t, m.source(keyStoreFile))
	m.install()
	write(t, m.source(keyStoreFile), old)
	m.install()
	if read(t, m.file(keyStoreFile)) != renewed {
		t.Error("the renewed certificate is not installed")
	}
}

func TestEditsCountOnEitherSide(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	edit := func(path, line string) { write(t, path, read(t, path)+line+"\n") }
	m.install()
	edit(m.source(settingsFile), "num.partitions=2")
	if out := m.install(); !strings.Contains(out, "restart it") {
		t.Errorf("no word of a restart: %s", out)
	}
	edit(m.file(settingsFile), "log.retention.hours=5")
	m.install()
	wantSettings(t, m.to, "", "num.partitions=2", "log.retention.hours=5")
	edit(m.source(settingsFile), "num.partitions=3")
	m.refuses("127.0.0.1", "have been edited")
	check(t, os.Remove(m.file(settingsFile)))
	m.install()
	wantSettings(t, m.to, "", "num.partitions=3")
}

func TestFilesOfAnotherHostOrClusterAreRefused(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	m.install()
	m.refuses("127.0.0.2", "this machine has the key of [127.0.0.1]")
	other := &machine{t, newCluster(t, loopbackHosts), m.to}
	other.refuses("127.0.0.1", "another CA")
	for _, name := range []string{keyStoreFile, caFile, receiptFile} {
		check(t, os.Remove(m.file(name)))
	}
	other.refuses("127.0.0.1", "wrong cluster id")
	write(t, m.file(keyStoreFile), "garbage")
	m.refuses("127.0.0.1", "node.pem is not replaced")

	elsewhere := newMachine(t, "127.0.0.1 127.0.0.2 192.0.2.3")
	elsewhere.refuses("192.0.2.3", "is not one of this machine")
	_, err := elsewhere.try("192.0.2.3", "--behind-nat")
	check(t, err)
}

func TestDataThatIsGoneNeedsConfirmation(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	m.install()
	write(t, m.file("data/orders-0/00000000000000000000.log"), "records")
	check(t, os.Remove(m.file("data/meta.properties")))
	m.refuses("127.0.0.1", "holds data", "--new-disk")
	check(t, os.RemoveAll(m.file("data")))
	m.refuses("127.0.0.1", "--new-disk")
	if exists(m.file("data")) {
		t.Error("the refusal has created the data directory")
	}
	write(t, m.file("data/notes.txt"), "")
	m.refuses("127.0.0.1", "other files", "--new-disk")
	check(t, os.RemoveAll(m.file("data")))
	m.install("--new-disk")
}

func TestASingleNodeIsFoundedOnce(t *testing.T) {
	m := newMachine(t, "127.0.0.1")
	m.install()
	check(t, os.RemoveAll(m.file("data")))
	m.refuses("127.0.0.1", "no cluster to join", "--new-disk")
	check(t, os.Remove(m.file(formattedFile)))
	m.install()
}

func TestAGrownSingleNodeFoundsNoClusterAlone(t *testing.T) {
	m := newMachine(t, "127.0.0.1")
	runIn(t, m.cluster, "--add 127.0.0.2 127.0.0.3")
	m.refuses("127.0.0.1", "would found an empty cluster", "--new-disk")
	check(t, os.Remove(m.source(grownFile)))
	m.install()
}

func TestThePackagesSampleIsNoEdit(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	m.install()
	installed := read(t, m.file(settingsFile))
	write(t, m.file(settingsFile), strings.ReplaceAll(read(t, "../../../packaging/linux/"+settingsFile), defaultDataDir, m.file("data")))
	m.refuses("127.0.0.1", "reinstalled package")
	_, withoutTitle, _ := strings.Cut(installed, "\n")
	for _, edit := range []string{withoutTitle, installed + "controller.quorum.bootstrap.servers=x:9093,y:9093,z:9093\n"} {
		write(t, m.file(settingsFile), edit)
		m.install()
	}
	check(t, os.Remove(m.file(settingsFile)))
	m.install()
	wantSettings(t, m.to, "", "inter.broker.listener.name=SSL")
}

func TestAnOlderDirectoryFormatsNoBroker(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	check(t, os.Remove(m.source(brokersFile)))
	write(t, m.source(installFile), "older")
	m.refuses("127.0.0.1", "run ottla init")
	runIn(t, m.cluster, "")
	if out := m.install(); !strings.Contains(out, "not compared") || read(t, m.source(installFile)) == "older" {
		t.Errorf("the script is not rewritten, or the silent brokers are not mentioned: %s", out)
	}
	check(t, os.Remove(m.source(brokersFile)))
	m.install() // a formatted host needs no comparison
}

func TestOnlyAValueThatNoBrokerHasIsMissing(t *testing.T) {
	base := read(t, filepath.Join(newCluster(t, "a b c"), "a", settingsFile))
	alike := func(lines string) map[string]string {
		cfg, err := config.Load("", []byte(base+lines+"\n"))
		check(t, err)
		return cfg.Alike()
	}
	for _, c := range []struct{ own, first, second, want string }{
		{"log.dirs=/a,/b\nbroker.rack=x", "", "", ""},
		{"log.retention.hours=1", "log.retention.minutes=60", "log.retention.ms=3600000", ""},
		{"super.users=User:a; User:b", "super.users=User:b;User:a", "", ""},
		{"log.retention.hours=-1", "", "log.retention.hours=-1", ""},
		{"", "log.retention.hours=-1", "log.retention.hours=-1", "log.retention.ms=-1"},
		{"", "log.retention.ms=5", "log.retention.ms=6", "log.retention.ms=5\n# Another broker has log.retention.ms=6"},
		{"", `super.users=User:O=a\\,b`, `super.users=User:O=a\\,b`, `super.users=User:O=a\\,b`},
	} {
		running := []map[string]string{alike(c.first), alike(c.second)}
		got := strings.Join(missingLines(alike(c.own), running), "\n")
		if got != c.want || missingLines(alike(c.own+"\n"+got), running) != nil {
			t.Errorf("%q beside %q and %q lacks %q, or these lines do not help", c.own, c.first, c.second, got)
		}
	}
}
