package clients

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// Sarama's metrics start a goroutine that never ends, which a bubble does not allow.
func init() { metrics.UseNilMetrics = true }

// application writes to the topic "orders" and reads from it, with its client's default timeouts.
type application struct {
	write func(value string) error
	read  func() (string, error)
}

func (app application) roundTrip(t *testing.T, value string) {
	t.Helper()
	if err := app.write(value); err != nil {
		t.Fatalf("write %s: %v", value, err)
	}
	if got, err := app.read(); err != nil || got != value {
		t.Fatalf("read %q, %v; want %q", got, err, value)
	}
}

func surviveFrozenLeader(t *testing.T, connect func(*testing.T, *ottlatest.Cluster) application) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(3), ottlatest.Topic("orders", 1))
		app := connect(t, c)
		app.roundTrip(t, "before")
		leader := c.Leader("orders", 0)
		leader.Freeze()
		defer leader.Thaw()
		frozen := time.Now()
		app.roundTrip(t, "after")
		t.Logf("the failover took %v of virtual time", time.Since(frozen).Round(time.Second))
	})
}

func TestBubbleFranzGo(t *testing.T) { surviveFrozenLeader(t, connectFranzGo) }

func connectFranzGo(t *testing.T, c *ottlatest.Cluster) application {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialContext),
		kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return application{
		write: func(value string) error { return client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr() },
		read: func() (string, error) {
			fetches := client.PollRecords(t.Context(), 1)
			if err := fetches.Err(); err != nil {
				return "", err
			}
			return string(fetches.Records()[0].Value), nil
		},
	}
}

// saramaDialer adapts a cluster to Sarama's proxy setting.
type saramaDialer struct{ c *ottlatest.Cluster }

func (d saramaDialer) Dial(network, addr string) (net.Conn, error) {
	return d.c.DialContext(context.Background(), network, addr)
}

func TestBubbleSarama(t *testing.T) { surviveFrozenLeader(t, connectSarama) }

func connectSarama(t *testing.T, c *ottlatest.Cluster) application {
	config := sarama.NewConfig()
	// Sarama holds a mutex while it waits for ApiVersions, and its first request waits for that
	// mutex. With a frozen broker, that would stop the bubble's clock.
	config.ApiVersionsRequest = false
	config.Net.Proxy.Enable = true
	config.Net.Proxy.Dialer = saramaDialer{c}
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	// A SyncProducer would reuse channels from other bubbles, which is a fatal error.
	producer, err := sarama.NewAsyncProducer(c.Addrs(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { producer.Close() })
	consumer, err := sarama.NewConsumer(c.Addrs(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { consumer.Close() })
	partition, err := consumer.ConsumePartition("orders", 0, sarama.OffsetOldest)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { partition.Close() })
	return application{
		write: func(value string) error {
			producer.Input() <- &sarama.ProducerMessage{Topic: "orders", Value: sarama.StringEncoder(value)}
			select {
			case <-producer.Successes():
				return nil
			case err := <-producer.Errors():
				return err
			}
		},
		read: func() (string, error) { return string((<-partition.Messages()).Value), nil },
	}
}

func TestBubbleKafkaGo(t *testing.T) { surviveFrozenLeader(t, connectKafkaGo) }

func connectKafkaGo(t *testing.T, c *ottlatest.Cluster) application {
	transport := &kafkago.Transport{Dial: c.DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	writer := &kafkago.Writer{Addr: kafkago.TCP(c.Addrs()...), Topic: "orders", RequiredAcks: kafkago.RequireAll, Transport: transport}
	t.Cleanup(func() { writer.Close() })
	dialer := *kafkago.DefaultDialer
	dialer.DialFunc = c.DialContext
	// A Reader asks its first broker for the leader without any timeout, so that broker must not be
	// the one that freezes.
	brokers := c.Addrs()
	if brokers[0] == c.Leader("orders", 0).Addr() {
		slices.Reverse(brokers)
	}
	reader := kafkago.NewReader(kafkago.ReaderConfig{Brokers: brokers, Topic: "orders", Dialer: &dialer})
	t.Cleanup(func() { reader.Close() })
	return application{
		write: func(value string) error {
			return writer.WriteMessages(t.Context(), kafkago.Message{Value: []byte(value)})
		},
		read: func() (string, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			m, err := reader.ReadMessage(ctx)
			return string(m.Value), err
		},
	}
}
