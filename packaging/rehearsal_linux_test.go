//go:build interop

package main

import (
	"debug/buildinfo"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const nobody = 65534

const verdaccioConfig = `storage: ./verdaccio
max_body_size: 200mb
packages:
  "**": { access: $all, publish: $all }
log: { type: stdout, level: warn }
`

// rehearsal publishes a release to registries on loopback.
type rehearsal struct {
	owner  machine
	builds []*build // only their names are of use
}

func TestRehearsal(t *testing.T) {
	dist := filepath.Dir(artifactPath(t, ".tar.gz"))
	var builds []*build
	for _, platform := range allPlatforms {
		b := &build{release: host.release}
		b.os, b.arch, _ = strings.Cut(platform, "/")
		if _, err := os.Stat(filepath.Join(dist, b.name()+".tar.gz")); err == nil {
			builds = append(builds, b)
		}
	}
	for name, rehearse := range map[string]func(rehearsal, *testing.T){
		"pypi": rehearsal.pypi, "npm": rehearsal.npm, "maven": rehearsal.maven, "images": rehearsal.images,
	} {
		t.Run(name, func(t *testing.T) {
			publish, err := filepath.Abs("publish.sh")
			check(t, err)
			owner := newMachine(t)
			owner.dir = publicDirectory(t)
			owner.env = append(owner.env, "DIST="+dist, "VERSION="+host.version, "TOOLS="+*tools, "PUBLISH="+publish)
			rehearse(rehearsal{owner, builds}, t)
		})
	}
}

// publicDirectory is like t.TempDir, but every user can enter it.
func publicDirectory(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "rehearsal")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	check(t, os.Chmod(dir, 0o755))
	return dir
}

// startServer runs a command with a free $PORT until the test ends, and returns its address.
func (r rehearsal) startServer(t *testing.T, command string) string {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	address := free.Addr().(*net.TCPAddr)
	check(t, free.Close())
	server := r.owner.command([]string{"sh", "-c", fmt.Sprintf("PORT=%d; exec %s", address.Port, command)})
	check(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait() // reports the signal
	})
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
		if conn, err := net.Dial("tcp", address.String()); err == nil {
			check(t, conn.Close())
			return address.String()
		}
	}
	t.Fatalf("%s does not listen", command)
	return ""
}

// newCustomer returns a user without root, Go or a checkout, whose project has an example and what prepare installs.
func (r rehearsal) newCustomer(t *testing.T, example, prepare string) machine {
	t.Helper()
	m := r.owner
	m.dir = publicDirectory(t)
	check(t, os.CopyFS(m.dir, os.DirFS("../examples/"+example)))
	m.shell(fmt.Sprintf("%s\nchown -R %d .", prepare, nobody))
	node, err := exec.LookPath("node") // a CI runner keeps it outside /usr/bin
	check(t, err)
	m.user = &syscall.Credential{Uid: nobody, Gid: nobody}
	m.env = []string{"HOME=" + m.dir, "PATH=/usr/bin:/bin:" + filepath.Dir(node), "PYTHONPATH=" + m.path("lib"), "VERSION=" + host.version}
	return m
}

// wantBinary checks that Go has built a file for the platform of b.
func wantBinary(t *testing.T, file string, b *build) {
	t.Helper()
	info, err := buildinfo.ReadFile(file)
	check(t, err)
	contains(t, info.String(), module+"/cmd/ottla\n", "GOOS="+b.os+"\n", "GOARCH="+b.arch+"\n")
}

func (r rehearsal) pypi(t *testing.T) {
	r.owner.shell(`mkdir packages; twine check --strict "$DIST"/*.whl`)
	index := "http://" + r.startServer(t, "pypi-server run -i 127.0.0.1 -p $PORT -a . -P . --disable-fallback packages")
	r.owner.shell(`twine upload --non-interactive -u owner -p secret --repository-url ` + index + ` "$DIST"/*.whl`)
	m := r.newCustomer(t, "python", "/usr/bin/python3 -m pip install --quiet --target lib pytest==9.2.0 confluent-kafka==2.16.2 uv==0.14.0")
	m.env = append(m.env, "PIP_CONFIG_FILE=/dev/null", "PIP_INDEX_URL="+index+"/simple", "UV_DEFAULT_INDEX="+index+"/simple", "UV_PYTHON_DOWNLOADS=never")
	contains(t, m.shell("python3 -m venv venv; venv/bin/pip install ottla; venv/bin/python -m pytest test_orders.py"), "2 passed")
	contains(t, m.shell("lib/bin/uv init --bare; lib/bin/uv add --dev ottla; .venv/bin/python -m pytest test_orders.py"), "2 passed")
	for _, b := range r.builds {
		contains(t, readFile(t, m.path("uv.lock")), b.wheelName())
		m.shell("rm -rf site; venv/bin/pip install --only-binary :all: --target site ottla --platform " + wheelPlatforms[b.platform()][0])
		wantBinary(t, m.path("site/ottla/bin/ottla"), b)
	}
}

func (r rehearsal) npm(t *testing.T) {
	r.owner.shell(`for file in "$DIST"/*.tgz; do [ "${file##*/}" = ` + host.chartName() + ` ] || publint run --strict "$file"; done`)
	r.owner.write("verdaccio.yaml", verdaccioConfig)
	address := r.startServer(t, "verdaccio --config verdaccio.yaml --listen 127.0.0.1:$PORT")
	r.owner.write(".npmrc", "//"+address+"/:_authToken=owner\n")
	r.owner.write("package.json", "{}")
	for range 2 { // a job that has failed is run again
		r.owner.shell(`"$PUBLISH" npm "$DIST" http://` + address)
	}
	m := r.newCustomer(t, "node", "echo {} >package.json; npm install --no-audit kafkajs@2.2.4")
	m.env = append(m.env, "npm_config_registry=http://"+address, "npm_config_audit=false", "npm_config_update_notifier=false")
	contains(t, m.shell("npm install --save-dev ottla; node --test --test-reporter=tap orders.test.mjs"), "# pass 2")
	contains(t, m.run("node_modules/.bin/ottla", "version"), "ottla v"+host.version)
	contains(t, m.shell("npm install --global --prefix global ottla; global/bin/ottla version"), "ottla v"+host.version)
	m.shell("npm uninstall kafkajs") // which the registry lacks
	for _, b := range r.builds {     // one lock file serves all platforms
		m.shell("npm ci --os=" + b.os + " --cpu=" + b.npmCPU())
		wantBinary(t, m.path("node_modules/"+b.npmName()+"/bin/ottla"), b)
	}
	m.shell(`npm ci --omit=dev; test -z "$(find node_modules -name 'ottla*')"`)
}

func (r rehearsal) maven(t *testing.T) {
	r.owner.env = append(r.owner.env, "GNUPGHOME="+r.owner.path("gpg"), "MAVEN_GPG_PASSPHRASE=secret")
	t.Cleanup(func() { r.owner.run("gpgconf", "--kill", "gpg-agent") })
	r.owner.shell(`mkdir -m 700 gpg
		gpg --batch --pinentry-mode loopback --passphrase "$MAVEN_GPG_PASSPHRASE" --quick-generate-key rehearsal@example.com ed25519
		gpgconf --kill gpg-agent # which has cached the passphrase
		"$PUBLISH" maven "$DIST" repository
		cd "repository/io/ottla/ottla/$VERSION"
		for suffix in .pom .jar -sources.jar -javadoc.jar; do
			file=ottla-$VERSION$suffix
			gpg --verify "$file.asc" "$file"
			test -s "$file.md5" -a -s "$file.sha1"
		done`)
	m := r.newCustomer(t, "java", "true")
	m.write("settings.xml", `<settings><profiles><profile><id>rehearsal</id><activation><activeByDefault>true</activeByDefault></activation>
		<repositories><repository><id>rehearsal</id><url>file://`+r.owner.path("repository")+`</url></repository></repositories>
		</profile></profiles></settings>`)
	contains(t, m.shell(`mvn -B -s settings.xml "-Dmaven.repo.local=$HOME/repository" test`), "Tests run: 2, Failures: 0, Errors: 0")
	m.shell(`jar --extract --file "repository/io/ottla/ottla/$VERSION/ottla-$VERSION.jar"`)
	for _, b := range r.builds {
		wantBinary(t, m.path(javaPackage+b.platform()+"/ottla"), b)
	}
}

func (r rehearsal) images(t *testing.T) {
	name := r.startServer(t, "crane registry serve --address 127.0.0.1:$PORT") + "/ottla"
	r.owner.shell(`"$PUBLISH" images "$DIST" ` + name)
	for _, reference := range []string{name + ":" + host.version, name, name + "-shell:" + host.version, name + "-shell:" + confluentTag} {
		for _, b := range r.builds {
			if b.os == "linux" {
				r.pullBinary(reference, b)
				wantBinary(t, r.owner.path("usr/bin/ottla"), b)
			}
		}
	}
	r.pullBinary(name, &host)
	address := r.startServer(t, "usr/bin/ottla cluster --fixture --port $PORT --data data")
	r.owner.roundTrip("usr/bin/ottla", address)
}

// pullBinary extracts usr/bin/ottla from the image that the registry has for the platform of b.
func (r rehearsal) pullBinary(reference string, b *build) {
	r.owner.shell("crane export --platform " + b.platform() + " " + reference + " - | tar -x usr/bin/ottla")
}
