package setup

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func execute(newCommand func(*command.Streams) *cobra.Command, args ...string) (string, error) {
	var out strings.Builder
	cmd := newCommand(&command.Streams{Out: &out, Err: &out})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	err := cmd.Execute()
	return out.String(), err
}

func tryInit(dir, args string) (string, error) {
	return execute(NewInit, append(strings.Fields(args), "--dir", dir)...)
}

func runIn(t *testing.T, dir, args string) string {
	t.Helper()
	out, err := tryInit(dir, args)
	check(t, err)
	return out
}

func newCluster(t *testing.T, args string) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "cluster")
	runIn(t, dir, args)
	return dir
}

// contents returns all files below dir, by their relative paths.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	check(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			all[strings.TrimPrefix(path, dir+"/")] = read(t, path)
		}
		return err
	}))
	return all
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

func changed(before, after map[string]string) string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if old, isOld := before[name]; !isOld || old != after[name] {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want one with %q", err, text)
	}
}

func wantSettings(t *testing.T, dir, host string, lines ...string) {
	t.Helper()
	text := []byte(read(t, filepath.Join(dir, host, settingsFile)))
	_, err := config.Load(host, text)
	check(t, err)
	for _, line := range lines {
		key, want, _ := strings.Cut(line, "=")
		if got := property(text, key); got != want {
			t.Errorf("%s has %s=%s, want %s", host, key, got, want)
		}
	}
}

func TestLayouts(t *testing.T) {
	dir := newCluster(t, "A 10.0.0.2 fd00::3 d --data-dir /data/k/")
	const controllers = "controller.quorum.bootstrap.servers=a:9093,10.0.0.2:9093,[fd00::3]:9093"
	wantSettings(t, dir, "a", "process.roles=broker,controller", "node.id=1", "log.dirs=/data/k", controllers, "min.insync.replicas=2")
	wantSettings(t, dir, "fd00::3", "advertised.listeners=SSL://[fd00::3]:9092,CLIENTS://[fd00::3]:9094,CONTROLLER://[fd00::3]:9093")
	wantSettings(t, dir, "d", "process.roles=broker", "node.id=4", "listeners=SSL://:9092,CLIENTS://:9094", controllers)

	dir = newCluster(t, "--controllers x,y,z a b c --rack a=r1,b=r2 --rack c=r3")
	wantSettings(t, dir, "y", "process.roles=controller", "node.id=1002", "listeners=CONTROLLER://:9093", "default.replication.factor=3")
	wantSettings(t, dir, "c", "process.roles=broker", "node.id=3", "broker.rack=r3", "controller.quorum.bootstrap.servers=x:9093,y:9093,z:9093")

	dir = filepath.Join(t.TempDir(), "single")
	if out := runIn(t, dir, "a"); !strings.HasPrefix(out, "Warning: a single node") {
		t.Errorf("no warning:\n%s", out)
	}
	wantSettings(t, dir, "a", "offsets.topic.replication.factor=1", "min.insync.replicas=", "log.flush.interval.messages=1")
}

func TestRefusedCommandLinesWriteNothing(t *testing.T) {
	for args, want := range map[string]string{
		"":                          "name the hosts",
		"--add a b c":               "no cluster to add to",
		"a b":                       "two hosts",
		"a b A":                     "named twice",
		"a,b,c":                     "no host name",
		"a b c:9092":                "no host name",
		"a b ../c":                  "no host name",
		"a b $(c)":                  "no host name",
		"a b ca.key":                "no host name",
		"a b 10.0.0.300":            "no host name",
		"a b 0.0.0.0":               "no host name",
		"a b localhost":             "by the name localhost",
		"a b c --rack a=1":          "b needs one too",
		"a b c --rack d=1":          "no broker",
		"a b c --rack 1":            "write HOST=RACK",
		"a b c --name d=e":          "no host of this cluster",
		"a b c --data-dir data":     "absolute path",
		"a b c --data-dir /":        "absolute path",
		"a b c --data-dir /x,/y":    "absolute path",
		"a b c --controllers x,y":   "name three",
		"a --controllers x,y,z":     "three further hosts",
		"a b c --controllers a,y,z": "named twice",
	} {
		dir := filepath.Join(t.TempDir(), "cluster")
		_, err := tryInit(dir, args)
		wantError(t, err, want)
		if exists(dir) {
			t.Errorf("ottla init %s has left a directory", args)
		}
	}
}

func TestKeysStayPrivate(t *testing.T) {
	dir := newCluster(t, "a b c")
	check(t, os.Chmod(filepath.Join(dir, caKeyFile), 0o644))
	runIn(t, dir, "")
	all := contents(t, dir)
	for name, text := range all {
		info, err := os.Stat(filepath.Join(dir, name))
		check(t, err)
		if strings.Contains(text, "PRIVATE KEY") && info.Mode().Perm() != 0o600 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
		if name != caKeyFile && strings.Contains(text, strings.Split(all[caKeyFile], "\n")[1]) {
			t.Errorf("%s has the CA's key", name)
		}
	}
}

func TestRenewalChangesOnlyCertificates(t *testing.T) {
	dir := newCluster(t, "a b c --name a=a.example.com,a=10.0.0.1")
	write(t, filepath.Join(dir, adminFile), read(t, filepath.Join(dir, adminFile))+"client.id=mine\n")
	write(t, filepath.Join(dir, "b", settingsFile), "edited")
	before := contents(t, dir)
	runIn(t, dir, "a b c")
	after := contents(t, dir)
	if got := changed(before, after); got != "a/node.pem admin.properties b/node.pem c/node.pem" {
		t.Errorf("changed: %s", got)
	}
	if admin := after[adminFile]; !strings.HasSuffix(admin, "\nclient.id=mine\n") || strings.Count(admin, "BEGIN") != 3 {
		t.Errorf("the administrator's file has lost an edit, or kept an old key")
	}
	certificate, err := certs.IssuedBy([]byte(after["a/node.pem"]), []byte(before[caFile]))
	check(t, err)
	if got := strings.Join(namesOf(certificate), " "); got != "a a.example.com 10.0.0.1" {
		t.Errorf("names: %s", got)
	}
}

func TestANewBrokerInheritsEdits(t *testing.T) {
	dir := newCluster(t, "a b c")
	last := filepath.Join(dir, "c", settingsFile)
	edited := read(t, last) + "log.retention.hours=5\nbroker.rack=r3\nnode.id = \\\n  30"
	write(t, last, "\ufeff"+strings.ReplaceAll(edited, "\n", "\r\n")) // as Windows saves it
	before := contents(t, dir)
	_, err := tryInit(dir, "--add d")
	wantError(t, err, "d needs one too")
	runIn(t, dir, "--add c d --rack d=r4")
	if got := changed(before, contents(t, dir)); got != "a/brokers b/brokers c/brokers d/brokers d/ca.pem d/install.sh d/node.pem d/server.properties ottla-init.json" {
		t.Errorf("changed: %s", got)
	}
	wantSettings(t, dir, "d", "node.id=31", "process.roles=broker", "broker.rack=r4", "log.retention.hours=5", "controller.quorum.auto.join.enable=",
		"listeners=SSL://:9092,CLIENTS://:9094", "advertised.listeners=SSL://d:9092,CLIENTS://d:9094")
}

func TestASecondRunChangesNothingIfItFails(t *testing.T) {
	other := contents(t, newCluster(t, "a b c"))
	for _, c := range []struct{ file, text, args, want string }{
		{caKeyFile, "garbage", "", "read the CA"},
		{caKeyFile, other[caKeyFile], "--add d", "no certificate belongs to the key"},
		{caKeyFile, "", "a b c", "read the CA"},
		{layoutFile, "", "a b c", "but no " + layoutFile},
		{layoutFile, "{", "", "restore it"},
		{layoutFile, other[layoutFile] + other[layoutFile], "", "text after its end"},
		{layoutFile, strings.Replace(other[layoutFile], "{", `{"lastBrokerId": 9,`, 1), "", "a field twice"},
		{layoutFile, strings.Replace(other[layoutFile], `"c"`, `"../c"`, 1), "", "no host name"},
		{"c/node.pem", "garbage", "", "c/node.pem is not replaced"},
		{"c/node.pem", other["c/node.pem"], "", "another CA"},
		{"d/node.pem", "garbage", "--add d", "d/node.pem is not replaced"},
		{adminFile, "ssl.keystore.location=mine.pem", "", "admin.properties is not replaced"},
		{"c/server.properties", "node.id=x", "--add d", "correct them first"},
		{"notes", "x", "--rack a=r", "set broker.rack"},
		{"notes", "x", "--data-dir /data", "set log.dirs"},
		{"notes", "x", "--add --controllers x,y,z", "adds only brokers"},
		{"notes", "x", "x y z", "use --add; to create another cluster, name a new directory with --dir"},
		{"notes", "x", "a b c d", "without d."},
		{"notes", "x", "--controllers x,y,z a b c", "without x, y, z."},
		{"notes", "x", "--add", "no host that is new"},
		{"notes", "x", "--add c", "no host that is new"},
	} {
		dir := newCluster(t, "a b c")
		write(t, filepath.Join(dir, c.file), c.text)
		if c.text == "" {
			check(t, os.Remove(filepath.Join(dir, c.file)))
		}
		before := contents(t, dir)
		_, err := tryInit(dir, c.args)
		wantError(t, err, c.want)
		if got := changed(before, contents(t, dir)); got != "" {
			t.Errorf("with a bad %s, it has changed %s", c.file, got)
		}
	}
}

func TestNoCertificateOutlivesItsCA(t *testing.T) {
	dir := newCluster(t, "a")
	d, err := writeDirectory(t.Context(), dir, &request{}, time.Now().AddDate(9, 6, 0))
	check(t, err)
	if !d.notAfter.Equal(d.authority.NotAfter()) {
		t.Errorf("the certificates last until %v", d.notAfter)
	}
	_, err = writeDirectory(t.Context(), dir, &request{}, time.Now().AddDate(11, 0, 0))
	wantError(t, err, "expired")
}

func TestTheUnitIsThePackages(t *testing.T) {
	for _, name := range []string{unitFile, backupUnitFile, backupFlagsFile} {
		if read(t, "templates/"+name) != read(t, "../../../packaging/linux/"+name) {
			t.Errorf("copy packaging/linux/%s to templates", name)
		}
	}
}

func TestTheCostOfFsyncsIsTheManuals(t *testing.T) {
	comment := strings.ReplaceAll(read(t, "templates/"+settingsFile), "\n# ", " ")
	manual := read(t, "../../../docs/performance.md")
	for _, row := range []string{
		`Large writes, MB/s \| ([\d.]+) .*\| ([\d.]+) [^|]*\|\n`,
		`with its default, the figures are ([\d.]+) / [\d.]+ / [\d.]+ / (\d+(?:\.\d+)?)`,
	} {
		rates := regexp.MustCompile(row).FindStringSubmatch(manual)
		if rates == nil {
			t.Fatalf("the manual lacks %s", row)
		}
		if want := " " + rates[1] + " MB/s instead of " + rates[2]; !strings.Contains(comment, want) {
			t.Errorf("the comment lacks %q", want)
		}
	}
}

func TestACorrectedNameAddsNoBroker(t *testing.T) {
	dir := newCluster(t, "a b cc")
	_, err := tryInit(dir, "a b c")
	wantError(t, err, "to correct a mistyped name")
	_, err = tryInit(dir, "--add a b c")
	wantError(t, err, "lacks the controller cc")
	runIn(t, dir, "a b")
	runIn(t, dir, "--add a b cc c")
}

func TestARemovedHostReturnsWithANewID(t *testing.T) {
	dir := newCluster(t, "a b c")
	withoutD := strings.Replace(read(t, filepath.Join(dir, layoutFile)), `"lastBrokerId": 3`, `"lastBrokerId": 4`, 1)
	last := filepath.Join(dir, "c", settingsFile)
	write(t, last, strings.Replace(read(t, last), autoJoinComment, "", 1))
	runIn(t, dir, "--add d")
	write(t, filepath.Join(dir, layoutFile), "\ufeff"+withoutD) // as Windows saves it
	_, err := tryInit(dir, "--add d")
	wantError(t, err, "files of an earlier node")
	check(t, os.RemoveAll(filepath.Join(dir, "d")))
	runIn(t, dir, "--add d")
	wantSettings(t, dir, "d", "node.id=5", "controller.quorum.auto.join.enable=")
}

func TestGitTakesNoSecret(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		thorough.Lacks(t, "this test needs git")
	}
	dir := newCluster(t, "a")
	write(t, filepath.Join(dir, "shop.properties"), "a password")
	out, err := exec.Command("sh", "-ec", `cd "$0"; git init -q; git ls-files --others --exclude-standard`, dir).Output()
	check(t, err)
	if got := strings.Join(strings.Fields(string(out)), " "); got != ".gitignore a/ca.pem a/install.sh a/server.properties ca.pem ottla-init.json" {
		t.Errorf("Git would take %s", got)
	}
}

func TestOnlyTheFileDeclaresConfigProviders(t *testing.T) {
	t.Setenv("SETUP_TEST_NAME", "secret")
	const class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	const key = "listener.name.ssl.ssl.key.password"
	declared := map[string]string{"config.providers": "env", "config.providers.env.class": class}
	text := read(t, filepath.Join(newCluster(t, "a b c"), "a", settingsFile))
	for _, c := range []struct {
		lines             string
		accepts, resolves bool
	}{
		{"", false, false},
		{"config.providers=env\nconfig.providers.env.class=" + class, false, true},
		{"ottla.dynamic.config.providers.enable=true", true, true},
	} {
		cfg, err := config.Load("", []byte(text+c.lines))
		check(t, err)
		next := config.Layers{Node: cfg, Cluster: declared}
		if err := (config.Layers{Node: cfg}).CheckChange(next, config.ClusterLevel); (err == nil) != c.accepts {
			t.Errorf("with %q, a dynamic provider gives the error %v", c.lines, err)
		}
		next.Broker = map[string]string{key: "${env:SETUP_TEST_NAME}"}
		if value, _ := next.Resolved().Value(config.BrokerLevel, key); (value == "secret") != c.resolves {
			t.Errorf("with %q, the placeholder becomes %q", c.lines, value)
		}
	}
}
