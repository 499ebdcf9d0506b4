// Package beside starts nodes of Ottla and of Apache Kafka 4.4.0 the same way, and measures their processes.
package beside

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Kind is how nodes are formatted and started.
type Kind struct {
	Name     string
	Heap     string   // of Kafka's servers, as -Xmx takes it
	Cluster  string   // the cluster id of new nodes, if it is not ClusterID
	settings []string // that every node gets
	format   func(args ...string) []string
	topics   []string // the command line of the tool
	command  func(k *Kind, properties string) []string
}

// ClusterID is the id of every cluster that is measured.
const ClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// Ottla builds the binary into a folder.
func Ottla(dir string) (*Kind, error) {
	binary := filepath.Join(dir, "ottla")
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary, "github.com/ottla-io/ottla/cmd/ottla")
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	return OttlaBinary(binary), cmd.Run()
}

// OttlaBinary runs a binary that is there.
func OttlaBinary(binary string) *Kind {
	return &Kind{
		Name:    "Ottla",
		format:  func(args ...string) []string { return append([]string{binary, "storage", "format"}, args...) },
		topics:  []string{binary, "topics"},
		command: func(_ *Kind, properties string) []string { return []string{binary, "server", properties} },
	}
}

// Kafka is run from a folder of jars, with the heap and the collector that its start script gives it.
func Kafka(dir, libs string) *Kind {
	quiet := filepath.Join(dir, "log4j2.yaml")
	_ = os.WriteFile(quiet, []byte("Configuration:\n  Loggers:\n    Root:\n      level: ERROR\n"), 0o644)
	java := func(heap ...string) []string {
		// A login makes Kafka look up an address's name, and a simulated network has no name server.
		const noNameServer = "-Djdk.net.hosts.file=/etc/hosts"
		return slices.Concat([]string{"java"}, heap, []string{"-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", noNameServer, "-Dlog4j2.configurationFile=" + quiet, "-cp", libs + "/*"})
	}
	return &Kind{
		Name: "Kafka",
		Heap: "1g",
		format: func(args ...string) []string {
			return append(append(java("-Xmx256m"), "kafka.tools.StorageTool", "format"), args...)
		},
		topics: append(java("-Xmx256m"), "org.apache.kafka.tools.TopicCommand"),
		command: func(k *Kind, properties string) []string {
			return append(java("-Xms"+k.Heap, "-Xmx"+k.Heap), "kafka.Kafka", properties)
		},
	}
}

// Variant returns the same kind under another name, with more settings for every node.
func (k *Kind) Variant(name string, settings ...string) *Kind {
	variant := *k
	variant.Name, variant.settings = name, slices.Concat(k.settings, settings)
	return &variant
}

// IsKafka reports whether the kind is Apache Kafka, or a variant of it.
func (k *Kind) IsKafka() bool { return k.topics[0] == "java" }

// Topics returns a run of the kind's topics tool.
func (k *Kind) Topics(args ...string) *exec.Cmd {
	return exec.Command(k.topics[0], slices.Concat(k.topics[1:], args)...)
}

// Tool returns a run of any command of Ottla's binary.
func (k *Kind) Tool(args ...string) *exec.Cmd { return exec.Command(k.topics[0], args...) }

// NewProcess returns a program that is no server, but is started and measured like one.
func NewProcess(line ...string) *Node {
	return &Node{kind: &Kind{command: func(*Kind, string) []string { return line }}}
}

// Node is one process of a cluster, on a folder of its own.
type Node struct {
	ID   int32
	Addr string // host and port of its listener
	Data string // folder
	// HTTP and Console are the addresses of those listeners, or empty.
	HTTP, Console string
	// Under is a command that runs the process, if it is to run in some place of its own. It must become the process (exec).
	Under []string
	// Log is a file that gets what the process writes; without it that is lost.
	Log string
	// Settings take effect with Configure.
	Settings []string

	controllerAddr string
	around         func(start func() error) error
	kind           *Kind
	properties     string
	format         []string
	cmd            *exec.Cmd
}

// Configure writes server.properties, and has the next start run that kind on the node's directory.
// The extra settings last until the next call. Of two values for a key, the later one counts.
func (n *Node) Configure(k *Kind, extra ...string) error {
	n.kind = k
	var lines []string
	for _, line := range slices.Concat(k.settings, n.Settings, extra) {
		key, _, _ := strings.Cut(line, "=")
		lines = slices.DeleteFunc(lines, func(earlier string) bool { return strings.HasPrefix(earlier, key+"=") })
		lines = append(lines, line)
	}
	if err := os.MkdirAll(filepath.Dir(n.properties), 0o755); err != nil {
		return err
	}
	return os.WriteFile(n.properties, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// Format empties the folder and formats it.
func (n *Node) Format() error {
	if err := os.RemoveAll(n.Data); err != nil {
		return err
	}
	line := n.kind.format(n.format...)
	if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("format: %w\n%s", err, out)
	}
	return nil
}

// Start starts the process.
func (n *Node) Start() error {
	line := slices.Concat(n.Under, n.kind.command(n.kind, n.properties))
	cmd := exec.Command(line[0], line[1:]...)
	if n.Log != "" {
		f, err := os.OpenFile(n.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		defer f.Close() // the process has its own
		cmd.Stdout, cmd.Stderr = f, f
	}
	var err error
	if n.around != nil {
		err = n.around(cmd.Start)
	} else {
		err = cmd.Start()
	}
	if cmd.Process != nil {
		n.cmd = cmd
	}
	return err
}

// Running reports whether the process was started and not ended from here.
func (n *Node) Running() bool { return n.cmd != nil }

// Pid is the id of the running process.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Signal sends a signal to the process.
func (n *Node) Signal(s syscall.Signal) error { return n.cmd.Process.Signal(s) }

// Freeze stops the process, and waits until it has stopped. SIGCONT lets it go on.
func (n *Node) Freeze() error {
	if err := n.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for {
		f, err := n.stat()
		if err != nil || f[0] == "T" {
			return err
		}
		time.Sleep(100 * time.Microsecond)
	}
}

// stat is what the system tells of the process, from its state on.
func (n *Node) stat() ([]string, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(data), ") ")
	return strings.Fields(rest), err
}

const (
	// endWithin is how long a process may take to end.
	endWithin = 5 * time.Minute
	// timeToTell is how long one that did not has to write down what it does.
	timeToTell = time.Second
)

// End sends a signal that ends the process and waits for its end. One that does not end is told to say what it does, in its log, and killed.
func (n *Node) End(how syscall.Signal) {
	if n.cmd == nil {
		return
	}
	p := n.cmd.Process // not the one that may run when a timer fires late
	_ = p.Signal(how)
	late := time.AfterFunc(endWithin, func() {
		fmt.Fprintf(os.Stderr, "  node %d has not ended %s after the signal %q: it is killed\n", n.ID, endWithin, how)
		_ = p.Signal(syscall.SIGQUIT)
	})
	kill := time.AfterFunc(endWithin+timeToTell, func() { _ = p.Kill() })
	_ = n.cmd.Wait()
	late.Stop()
	kill.Stop()
	n.cmd = nil
}

// Stop shuts the process down cleanly. If ctx ends first, Stop kills the process and returns an error.
func (n *Node) Stop(ctx context.Context) error {
	p := n.cmd.Process
	defer context.AfterFunc(ctx, func() { _ = p.Kill() })()
	n.End(syscall.SIGTERM)
	return ctx.Err()
}

// State is what a node does, for the message of somebody who waits for it.
func (n *Node) State() string {
	state := "was not started"
	if n.cmd != nil {
		state = "runs"
		if f, err := n.stat(); err != nil || f[0] == "Z" {
			state = "has ended by itself"
		} else if f[0] == "T" {
			state = "is frozen"
		}
	}
	return fmt.Sprintf("node %d %s", n.ID, state)
}

// ResidentMB is the resident memory of the process.
func (n *Node) ResidentMB() (float64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), "VmRSS:")
	kb, err := strconv.ParseFloat(strings.Fields(rest + " ?")[0], 64)
	return kb / 1024, err
}

// CPU is the processor time, user and system, that the process has used.
func (n *Node) CPU() (time.Duration, error) {
	f, err := n.stat()
	if err != nil {
		return 0, err
	}
	user, err1 := strconv.Atoi(f[11])
	system, err2 := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond, errors.Join(err1, err2) // USER_HZ is 100
}
