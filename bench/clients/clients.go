// Package clients runs clients of Java, librdkafka, franz-go and sarama as processes, one step at a time.
//
// A program's arguments are a server, a topic with one partition, and settings as KEY=VALUE. It has its
// library's defaults otherwise. For each line of its input, it takes the step of that name, and then
// prints "ok" or its error:
//
//	write     all               writes a record with acks=all; sarama repeats a write that has failed
//	read      all               waits for a record, and takes all that have arrived; in a group, except for sarama
//	pipeline  Java, librdkafka  writes a record, reads it in a group, and commits; Java uses a transaction
//	start     sarama            a new client loads the metadata of all topics, and writes a record
package clients

import (
	"bufio"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

//go:embed testdata
var sources embed.FS

// Library names a program.
type Library string

// The libraries.
const (
	Java       Library = "java"
	Librdkafka Library = "librdkafka"
	FranzGo    Library = "franz-go"
	Sarama     Library = "sarama"
)

// Programs builds each program at its first use.
type Programs struct {
	Dir       string // for what is built
	KafkaLibs string // Kafka's jars

	built map[Library][]string
}

// Command returns the command line of a library's program.
func (p *Programs) Command(library Library, server, topic string, settings ...string) ([]string, error) {
	if p.built == nil {
		p.built = map[Library][]string{}
	}
	if p.built[library] == nil {
		line, err := p.build(library)
		if err != nil {
			return nil, fmt.Errorf("build the client of %s: %w", library, err)
		}
		p.built[library] = line
	}
	return slices.Concat(p.built[library], []string{server, topic}, settings), nil
}

func (p *Programs) build(library Library) ([]string, error) {
	dir := filepath.Join(p.Dir, string(library))
	if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, sources)); err != nil {
		return nil, err
	}
	var build, line []string
	switch library {
	case Java:
		jars := p.KafkaLibs + "/*"
		build = []string{"javac", "-proc:none", "-cp", jars, "-d", dir, dir + "/testdata/Steps.java"}
		line = []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir + ":" + jars, "Steps"}
	case Librdkafka:
		build = []string{"python3", "-c", "import confluent_kafka"}
		line = []string{"python3", dir + "/testdata/steps.py"}
	case FranzGo:
		build = []string{"go", "build", "-o", dir + "/steps", "./bench/clients/franzsteps"}
		line = []string{dir + "/steps"}
	case Sarama: // it is in another module, so that Ottla does not depend on it
		build = []string{"go", "-C", "test/interop/clients", "build", "-o", dir + "/steps", "./steps"}
		line = []string{dir + "/steps"}
	}
	if output, err := exec.Command(build[0], build[1:]...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w (run this in the root of the checkout, with KAFKA_LIBS and Python's confluent-kafka)\n%s", err, output)
	}
	return line, nil
}

// Client is a running program.
type Client struct {
	cmd     *exec.Cmd
	steps   io.Writer
	results *bufio.Reader
}

// Start starts a program's command.
func Start(cmd *exec.Cmd) (*Client, error) {
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return nil, err
	}
	return &Client{cmd, in, bufio.NewReader(out)}, nil
}

// Do takes a step. If ctx ends first, it kills the program.
func (c *Client) Do(ctx context.Context, step string) error {
	defer context.AfterFunc(ctx, func() { _ = c.cmd.Process.Kill() })()
	_, errAsk := fmt.Fprintln(c.steps, step)
	result, errRead := c.results.ReadString('\n')
	if err := errors.Join(errAsk, errRead); err != nil {
		return fmt.Errorf("the client has exited: %w", err)
	}
	if result != "ok\n" {
		return errors.New(strings.TrimSpace(result))
	}
	return nil
}

// LongestStep repeats a step until several in a row have begun after the fault, and succeeded.
func (c *Client) LongestStep(ctx context.Context, step string, hasHit *atomic.Bool) (longest time.Duration, _ error) {
	for after := 0; after < 10; time.Sleep(10 * time.Millisecond) {
		if hasHit.Load() {
			after++
		}
		began := time.Now()
		if err := c.Do(ctx, step); err != nil {
			return 0, err
		}
		longest = max(longest, time.Since(began))
	}
	return longest, nil
}

// Close kills the program.
func (c *Client) Close() {
	_ = c.cmd.Process.Kill()
	_ = c.cmd.Wait()
}
