package servertest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/real"
)

// Cluster is the configuration and the folders of a node, which a server can be started on again and again.
type Cluster struct {
	Dir        string // of everything
	Properties string // path of server.properties
	Data       string // log.dirs
	Bootstrap  string // host:port
	Controller string // host:port of the controllers' listener
	ID         int32
	Under      []string // what runs the server, if it is to be somewhere else: the beginning of the command
	Heap       string   // of Apache Kafka; "512m" if it is empty
	Program    string   // the binary of Ottla that Launch runs, if not the one built from this source
	how        []string // to format it: the last arguments
	libs       string   // the jars of Apache Kafka, if not those of Libs
}

// ClusterID is the id of every cluster here.
const ClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// New makes a configuration on free ports; nothing is formatted. Settings are added to it.
func New(t testing.TB, settings ...string) *Cluster {
	t.Helper()
	ports := FreePorts(t, 2)
	broker, controller := fmt.Sprintf("127.0.0.1:%d", ports[0]), fmt.Sprintf("127.0.0.1:%d", ports[1])
	listeners := "PLAINTEXT://" + broker + ",CONTROLLER://" + controller
	c := NodeOf(t, 1, "broker,controller", listeners, "controller.quorum.bootstrap.servers="+controller, append([]string{
		"advertised.listeners=" + listeners, "offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
	}, settings...))
	c.Bootstrap = broker
	c.Controller = controller
	c.how = []string{"--standalone"}
	return c
}

// Set adds settings to the configuration; the last one of a key counts.
func (c *Cluster) Set(t testing.TB, settings ...string) {
	t.Helper()
	f, err := os.OpenFile(c.Properties, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(strings.Join(settings, "\n") + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// FreePorts finds ports that nobody listens on.
func FreePorts(t testing.TB, n int) []int {
	t.Helper()
	addrs, err := real.FreeAddrs(n)
	if err != nil {
		t.Fatal(err)
	}
	ports := make([]int, n)
	for i, addr := range addrs {
		ports[i] = int(netip.MustParseAddrPort(addr).Port())
	}
	return ports
}

// Format formats the folders with our tool.
func (c *Cluster) Format(t testing.TB) {
	t.Helper()
	args := append([]string{"storage", "format", "-c", c.Properties}, c.how...)
	if !slices.Contains(c.how, "-t") {
		args = append(args, "-t", ClusterID)
	}
	if out, err := Ottla(t, args...); err != nil {
		t.Fatalf("storage format: %v\n%s", err, out)
	}
}

// FormatAnew formats the folders as those of a controller that is in no voter set; what was in them is gone. It returns the id of the directory.
func (c *Cluster) FormatAnew(t testing.TB) (directoryID string) {
	t.Helper()
	if err := os.RemoveAll(c.Data); err != nil {
		t.Fatal(err)
	}
	c.how = []string{"--no-initial-controllers"}
	c.Format(t)
	return c.DirectoryID(t)
}

// DirectoryID is the id of the directory in its meta.properties.
func (c *Cluster) DirectoryID(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Data, "meta.properties"))
	if err != nil {
		t.Fatal(err)
	}
	_, id, _ := strings.Cut(string(text), "directory.id=")
	id, _, _ = strings.Cut(id, "\n")
	return strings.TrimSpace(id)
}

// FormatByKafka formats the folders with Kafka's tool.
func (c *Cluster) FormatByKafka(t testing.TB) {
	t.Helper()
	tool := []string{"-XX:TieredStopAtLevel=1", "-cp", cmp.Or(c.libs, Libs(t)) + "/*", "kafka.tools.StorageTool", "format", "-t", ClusterID, "-c", c.Properties}
	Run(t, "", "java", append(tool, c.how...)...)
}

// built is the folder of the binary, once there is one.
var built string

var buildOnce = sync.OnceValues(func() (string, error) {
	if err := TrackSources(); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "ottla-interop")
	if err != nil {
		return "", err
	}
	built = dir
	path := filepath.Join(dir, "ottla")
	// The build has the flags and environment of go test, so it finds every package in the build cache.
	// Unlike go build, go run caches the linked binary too.
	cmd := exec.Command("go", "run", "-exec", "cp", "./cmd/ottla", path)
	if cmd.Dir, err = source(); err != nil {
		return "", err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ottla: %w\n%s", err, out)
	}
	return path, nil
})

// source is the folder of Ottla's module; the tests may be of another one.
var source = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/ottla-io/ottla").Output()
	return strings.TrimSpace(string(out)), err
})

// Binary is the path of ottla, built for this run.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Main is the TestMain of packages that use Binary: it takes away what was built.
func Main(m *testing.M) {
	code := m.Run()
	if built != "" {
		os.RemoveAll(built)
	}
	os.Exit(code)
}

// Server is a process.
type Server struct {
	cmd  *exec.Cmd
	log  *watchedLog
	done chan struct{}
}

// Started is what a server says when it serves.
const Started = "Kafka Server started"

// Start runs Ottla and waits until it serves clients.
func (c *Cluster) Start(t testing.TB) *Server {
	t.Helper()
	s := c.Launch(t)
	s.WaitFor(t, Started)
	return s
}

// Launch is Start that does not wait.
func (c *Cluster) Launch(t testing.TB) *Server {
	t.Helper()
	return launch(t, c.command(cmp.Or(c.Program, Binary(t)), "server", c.Properties))
}

// StartKafka runs Apache Kafka and waits until it serves clients.
func (c *Cluster) StartKafka(t testing.TB) *Server {
	t.Helper()
	s := c.LaunchKafka(t)
	s.WaitFor(t, Started)
	return s
}

// LaunchKafka is StartKafka that does not wait.
func (c *Cluster) LaunchKafka(t testing.TB) *Server {
	t.Helper()
	config := filepath.Join(c.Dir, "log4j2.yaml")
	if err := os.WriteFile(config, []byte(log4j), 0o644); err != nil {
		t.Fatal(err)
	}
	return launch(t, c.command("java", "-Xmx"+cmp.Or(c.Heap, "512m"), "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dlog4j2.configurationFile="+config, "-cp", cmp.Or(c.libs, Libs(t))+"/*", "kafka.Kafka", c.Properties))
}

func (c *Cluster) command(words ...string) *exec.Cmd {
	words = slices.Concat(c.Under, words)
	return exec.Command(words[0], words[1:]...)
}

const log4j = `Configuration:
  Appenders:
    Console:
      name: STDOUT
      PatternLayout:
        pattern: "[%d] %p %m (%c)%n"
  Loggers:
    Root:
      level: INFO
      AppenderRef:
        - ref: STDOUT
    Logger:
      - name: kafka
        level: INFO
`

func launch(t testing.TB, cmd *exec.Cmd) *Server {
	t.Helper()
	s := &Server{cmd: cmd, log: newWatchedLog(), done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = s.log, s.log
	// Of the environment Kafka's settings are read as well.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KAFKA_") })
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait()
		close(s.done)
	}()
	t.Cleanup(func() {
		if s.Running() {
			s.Kill()
		}
		if t.Failed() {
			t.Logf("log of %s:\n%s", filepath.Base(cmd.Path), tail(s.Log(), 100))
		}
	})
	return s
}

// WaitFor waits until the log has a text.
func (s *Server) WaitFor(t testing.TB, text string) {
	t.Helper()
	select {
	case <-s.log.has(text):
	case <-s.done:
		t.Fatalf("the server ended (%s) before it said %q:\n%s", s.cmd.ProcessState, text, tail(s.Log(), 60))
	case <-time.After(90 * time.Second):
		t.Fatalf("the server did not say %q:\n%s", text, tail(s.Log(), 60))
	}
}

// PID is the id of the process.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Log is what the process wrote so far.
func (s *Server) Log() string { return s.log.text() }

// Running reports whether the process is there.
func (s *Server) Running() bool {
	select {
	case <-s.done:
		return false
	default:
		return true
	}
}

// Stop ends the process in order.
func (s *Server) Stop(t testing.TB) {
	t.Helper()
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-s.done:
	case <-time.After(60 * time.Second):
		s.Kill()
		t.Fatalf("the server did not stop:\n%s", tail(s.Log(), 60))
	}
	if code := s.cmd.ProcessState.ExitCode(); code != 143 {
		t.Errorf("the server exited with %d after SIGTERM, not 143", code)
	}
}

// Signal sends a signal to the process.
func (s *Server) Signal(sig syscall.Signal) { _ = s.cmd.Process.Signal(sig) }

// Kill ends the process as kill -9 does.
func (s *Server) Kill() {
	_ = s.cmd.Process.Kill()
	<-s.done
}

// watchedLog keeps what a process writes, and tells when a text comes.
type watchedLog struct {
	mu      sync.Mutex
	buf     bytes.Buffer
	waiters map[string]chan struct{}
}

func newWatchedLog() *watchedLog { return &watchedLog{waiters: map[string]chan struct{}{}} }

func (w *watchedLog) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf.Write(p)
	w.tell()
	return len(p), nil
}

// tell wakes those whose text is there. mu is held.
func (w *watchedLog) tell() {
	for text, ch := range w.waiters {
		if bytes.Contains(w.buf.Bytes(), []byte(text)) {
			close(ch)
			delete(w.waiters, text)
		}
	}
}

func (w *watchedLog) has(text string) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := w.waiters[text]
	if ch == nil {
		ch = make(chan struct{})
		w.waiters[text] = ch
	}
	w.tell()
	return ch
}

func (w *watchedLog) text() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.String()
}

func tail(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
