package server

import (
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/protocol"
)

func TestFranzGoRetriesARefusedFirstRequest(t *testing.T) {
	s, addr, held, _ := testServer(t, Options{})
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	go func() {
		<-held.came
		s.Refuse(func(req protocol.Request) bool { return req.APIKey() == protocol.KeyMetadata })
	}()
	for _, when := range []string{"in flight", "sent later"} {
		_, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest())
		if !kgo.IsRetryableBrokerErr(err) {
			t.Errorf("a request %s ended with %v", when, err)
		}
	}
}

func TestOtherRefusedClientsReadEOF(t *testing.T) {
	s, addr, _, _ := testServer(t, Options{})
	s.Refuse(func(protocol.Request) bool { return true })
	client := dial(t, addr)
	client.send(reqFrame(protocol.NewMetadataRequest(), 12, 1, "sarama"))
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the client read %v", err)
	}
}
