package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"embed"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magiconair/properties"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/bench/beside"
)

const (
	franzGo    = "franz-go"
	java       = "java"
	librdkafka = "librdkafka"
)

const valueBytes = 1000

//go:embed testdata
var sources embed.FS

// load is one run of a new producer.
type load struct {
	topic          string
	leadIn, window time.Duration
	setting        string // KEY=VALUE, or empty; only for Java
}

// producer is a client library with its login.
type producer struct {
	name string
	// run calls onWindow when the window begins, and returns the records per second in it. It drops
	// the records that are then still on their way.
	run   func(l load, onWindow func()) (float64, error)
	close func()
}

func (c *cluster) addProducers() error {
	if err := c.addFranzGoUser(); err != nil {
		return err
	}
	for name := range strings.SplitSeq(*clientNames, ",") {
		p := producer{name: name, close: func() {}}
		var err error
		switch name {
		case franzGo:
			p.run = c.runFranzGo
		case java:
			err = p.start(c, "Producer.java", "java", "-Xmx512m", "-cp", flag.Lookup("kafka-libs").Value.String()+"/*")
		case librdkafka:
			err = p.start(c, "producer.py", "python3")
		default:
			err = fmt.Errorf("-clients: %q is none of %s, %s and %s", name, franzGo, java, librdkafka)
		}
		if err != nil {
			return err
		}
		c.producers = append(c.producers, p)
	}
	return nil
}

// addUser returns the path of a new user's file for a library.
func (c *cluster) addUser(name, library string) (string, error) {
	return c.files.AddUser(c.Brokers[0], name, "--prefix", topicPrefix, "--client", library)
}

func (c *cluster) addUserSettings(name, library string) (*properties.Properties, error) {
	file, err := c.addUser(name, library)
	if err != nil {
		return nil, err
	}
	return properties.LoadFile(file, properties.UTF8)
}

func (c *cluster) addFranzGoUser() error {
	login, err := c.addUserSettings(franzGo, librdkafka)
	if err != nil {
		return err
	}
	auth := scram.Auth{User: login.GetString("sasl.username", ""), Pass: login.GetString("sasl.password", "")}
	c.login = []kgo.Opt{kgo.SeedBrokers(strings.Split(login.GetString("bootstrap.servers", ""), ",")...), kgo.SASL(auth.AsSha512Mechanism())}
	return nil
}

// start runs a program of testdata, which stays for all loads, so that its JVM stays warm. For each line
// "TOPIC LEAD_IN_MS WINDOW_MS [SETTING]", it prints "window", then the records per second, and then "closed".
func (p *producer) start(c *cluster, program string, interpreter ...string) error {
	login, err := c.addUser(p.name, p.name)
	if err != nil {
		return err
	}
	source, err := sources.ReadFile("testdata/" + program)
	path := filepath.Join(c.Dir, program)
	cmd := exec.Command(interpreter[0], append(interpreter[1:], path, login)...)
	cmd.Stderr = os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(err, errIn, errOut, os.WriteFile(path, source, 0o644), cmd.Start()); err != nil {
		return err
	}
	lines := bufio.NewReader(out)
	p.run = func(l load, onWindow func()) (float64, error) { return ask(in, lines, l, onWindow) }
	p.close = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the kill
	}
	return nil
}

func ask(in io.Writer, lines *bufio.Reader, l load, onWindow func()) (rate float64, err error) {
	_, errAsk := fmt.Fprintln(in, l.topic, l.leadIn.Milliseconds(), l.window.Milliseconds(), l.setting)
	_, errWindow := fmt.Fscanf(lines, "window\n")
	onWindow()
	_, errRate := fmt.Fscanf(lines, "%g\nclosed\n", &rate)
	if err := errors.Join(errAsk, errWindow, errRate); err != nil {
		return 0, fmt.Errorf("the producer has failed: %w", err)
	}
	return rate, nil
}

func (c *cluster) runFranzGo(l load, onWindow func()) (float64, error) {
	client, err := kgo.NewClient(slices.Concat(c.ClientOptions, c.login,
		[]kgo.Opt{kgo.DefaultProduceTopic(l.topic), kgo.ProducerBatchCompression(kgo.NoCompression())})...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	var acknowledged atomic.Int64
	go flood(ctx, client, func(_ *kgo.Record, err error) {
		if err != nil {
			cancel(err)
			return
		}
		acknowledged.Add(1)
	})
	if err := beside.Until(ctx, "the first acknowledgement", time.Millisecond, func() bool { return acknowledged.Load() > 0 }); err != nil {
		return 0, errors.Join(err, context.Cause(ctx))
	}
	time.Sleep(l.leadIn)
	began, before := time.Now(), acknowledged.Load()
	onWindow()
	time.Sleep(l.window)
	return float64(acknowledged.Load()-before) / time.Since(began).Seconds(), context.Cause(ctx)
}

// flood keeps the client's buffer full until ctx ends.
func flood(ctx context.Context, client *kgo.Client, done func(*kgo.Record, error)) {
	value := make([]byte, valueBytes)
	_, _ = rand.Read(value) // it never fails
	for i := uint32(0); ctx.Err() == nil; i++ {
		client.Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint32(nil, i), Value: value}, done)
	}
}
