package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

func TestProducerWithoutIdempotenceFillsItsRequests(t *testing.T) {
	for pairs, want := range map[string]int32{
		"acks=all": 16384, "acks=1": 1 << 20, "enable.idempotence=false": 1 << 20, "acks=1 batch.size=2000": 2000,
	} {
		settings := admin.NewSettings(admin.ConsoleProducer, nil, keyValues(t, pairs))
		sender, err := newSender(settings, []string{"127.0.0.1:0"}, io.Discard, nil) // it dials only for a record
		if err != nil {
			t.Fatal(err)
		}
		if got := sender.client.OptValue(kgo.ProducerBatchMaxBytes); got != want {
			t.Errorf("%s: batches of %v bytes, want %d", pairs, got, want)
		}
		sender.close()
	}
}

func TestInterruptedProducerCountsWaitingLines(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	frozenBroker, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer frozenBroker.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	settings := admin.NewSettings(admin.ConsoleProducer, nil, map[string]string{"max.block.ms": "86400000"})
	sender, err := newSender(settings, []string{frozenBroker.Addr().String()}, io.Discard, ctx.Done())
	must(err)
	defer sender.close()
	input, stdin := io.Pipe()
	defer stdin.Close()
	reader, err := newLineReader("t", nil, input)
	must(err)
	done := make(chan error, 1)
	go func() { done <- produceLines(ctx, sender, reader, false) }()

	fmt.Fprintln(stdin, "in flight")
	conn, err := frozenBroker.Accept()
	must(err)
	defer conn.Close()
	fmt.Fprint(stdin, strings.Repeat("waiting\n", 99))
	fmt.Fprint(stdin, "unfinished") // returns when the producer has taken all lines before it
	interrupt()
	if err := <-done; !errors.Is(err, errInputLeft) {
		t.Errorf("the producer ended with %v, although its input had not", err)
	}
	if sender.lost != 100 {
		t.Errorf("counted %d lost records, want 100", sender.lost)
	}
}

// readFunc is an input that a test controls.
type readFunc func(p []byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func TestASignalFailsTheProducerUnlessItsInputIsTyped(t *testing.T) {
	for _, c := range []struct {
		name                  string
		isTyped, endsAtSignal bool
		want                  error
	}{
		{"a pipe that is silent for now", false, false, errInputLeft},
		{"a pipe whose writer the signal ends too", false, true, errInputLeft},
		{"a terminal", true, false, nil},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		reader, err := newLineReader("t", nil, readFunc(func([]byte) (int, error) {
			interrupt()
			if !c.endsAtSignal {
				<-t.Context().Done()
			}
			return 0, io.EOF
		}))
		if err != nil {
			t.Fatal(err)
		}
		reader.isTyped = c.isTyped
		sender, err := newSender(admin.NewSettings(admin.ConsoleProducer, nil, nil), []string{"127.0.0.1:1"}, io.Discard, ctx.Done())
		if err != nil {
			t.Fatal(err)
		}
		if err := produceLines(ctx, sender, reader, false); !errors.Is(err, c.want) {
			t.Errorf("%s: the producer ended with %v, want %v", c.name, err, c.want)
		}
		sender.close()
	}
}
