// Command compression measures a broker's CPU time for large batches of JSON beside Apache Kafka, with each
// codec: as the producer has compressed them, and where the topic makes the broker compress.
//
// The zstd encoder takes four fifths of the broker's time, and the library's options save at most 3% at
// the same level and output size.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
	"github.com/ottla-io/ottla/internal/record"
)

const (
	batchBytes = 212_000
	inFlight   = 5
)

var (
	megabytes = flag.Int("mb", 200, "uncompressed MB of each measurement")
	rounds    = flag.Int("rounds", 3, "measurements of each case")
	warmUps   = flag.Int("warm-up", 10, "rounds before those, which do not count")
	roundTrip = flag.Duration("rtt", 0, "the round trip between the producer and the broker; needs root")
	profiles  = flag.String("profiles", "", "write a CPU profile of Ottla for each case to this `directory`")
)

// load is one case.
type load struct {
	name       string
	topicCodec string
	batch      record.Batch
}

func main() { beside.Main(measure) }

func measure(dir string, kind *beside.Kind, out *beside.Figures) error {
	ctx := context.Background()
	c := &beside.Cluster{Dir: dir, Kind: kind}
	member := beside.Combined(1)[0]
	if *roundTrip > 0 {
		network, err := zones.New(2)
		if err != nil {
			return err
		}
		defer network.Close()
		if err := network.Set(zones.Link{RoundTrip: *roundTrip}); err != nil {
			return err
		}
		host := network.Hosts[0]
		member = beside.Member{ID: 1, Broker: net.JoinHostPort(host.IP, "9092"), Controller: "127.0.0.1:9093", Under: host.Prefix()}
		c.ClientOptions = []kgo.Opt{kgo.Dialer(network.Hosts[1].Dial)}
	} else if *profiles != "" && kind.Name == "Ottla" {
		member.HTTP = beside.FreePort
	}
	defer c.Stop()
	if err := c.Launch(ctx, member); err != nil {
		return err
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	loads, err := prepare(ctx, client)
	if err != nil {
		return err
	}
	for round := -*warmUps; round < *rounds; round++ {
		for _, l := range loads {
			out.Turn()
			if err := l.run(ctx, client, c.Brokers[0], out, round); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	return nil
}

// prepare creates a topic for each case.
func prepare(ctx context.Context, client *kgo.Client) (loads []load, _ error) {
	plain, err := orders(record.None)
	if err != nil {
		return nil, err
	}
	for _, codec := range []record.Compression{record.LZ4, record.Snappy, record.Zstd, record.Gzip} {
		compressed, err := orders(codec)
		if err != nil {
			return nil, err
		}
		loads = append(loads, load{codec.String() + "-as-sent", "producer", compressed}, load{codec.String() + "-by-broker", codec.String(), plain})
	}
	for _, l := range loads {
		topic := beside.Topic{Name: l.name, Partitions: 1, Replicas: 1, Settings: map[string]string{"compression.type": l.topicCodec}}
		if err := topic.Create(ctx, client); err != nil {
			return nil, err
		}
		if err := beside.Retry(ctx, 20*time.Millisecond, func() error { return l.send(ctx, client) }); err != nil {
			return nil, err
		}
	}
	return loads, nil
}

// orders returns the same records for every codec.
func orders(codec record.Compression) (record.Batch, error) {
	r := rand.New(rand.NewPCG(1, 2))
	b := record.NewBuilder(0, codec)
	for b.Size() < batchBytes {
		value := fmt.Appendf(nil, `{"order":"%016x","customer":%d,"status":%q,"items":[{"sku":"SKU-%05d","quantity":%d,"price":%.2f}],`+
			`"address":{"street":"%d Market Street","zip":"%05d"},"currency":"EUR"}`,
			r.Uint64(), r.IntN(1_000_000), []string{"new", "paid", "shipped"}[r.IntN(3)], r.IntN(5000), 1+r.IntN(5), 100*r.Float64(), r.IntN(300), r.IntN(99_999))
		b.Append(time.Now().UnixMilli(), nil, value)
	}
	return b.Build()
}

// run reports nothing for a negative round.
func (l load) run(ctx context.Context, client *kgo.Client, broker *beside.Node, out *beside.Figures, round int) error {
	before, err := broker.PreciseCPU()
	if err != nil {
		return err
	}
	var profiling, sending errgroup.Group
	if broker.HTTP != "" && round == 0 {
		profiling.Go(func() error { return l.profile(broker) })
	}
	sending.SetLimit(inFlight)
	batches := *megabytes * 1e6 / batchBytes
	for range batches {
		sending.Go(func() error { return l.send(ctx, client) })
	}
	if err := errors.Join(sending.Wait(), profiling.Wait()); err != nil || round < 0 {
		return err
	}
	after, err := broker.PreciseCPU()
	if err != nil {
		return err
	}
	out.Add(l.name+": CPU", "s/GB", (after-before).Seconds()/float64(batches*batchBytes)*1e9)
	if l.topicCodec == "producer" {
		return nil
	}
	stored, err := l.storedBytes(broker)
	out.Add(l.name+": stored batch", "kB", float64(stored)/1000)
	return err
}

// storedBytes returns the size of the topic's first batch.
func (l load) storedBytes(broker *beside.Node) (int32, error) {
	segment, err := os.Open(filepath.Join(broker.Data, l.name+"-0", "00000000000000000000.log"))
	if err != nil {
		return 0, err
	}
	defer segment.Close()
	var header struct {
		Offset int64
		Length int32
	}
	err = binary.Read(segment, binary.BigEndian, &header)
	return header.Length, err
}

func (l load) profile(broker *beside.Node) error {
	profile, err := beside.Get(broker.HTTP, "/debug/pprof/profile?seconds=1")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(*profiles, l.name+".pprof"), profile, 0o644)
}

// byName keeps Produce to the versions that name the topic.
type byName struct{ *kmsg.ProduceRequest }

func (byName) MaxVersion() int16 { return 12 }

func (l load) send(ctx context.Context, client *kgo.Client) error {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: l.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: l.batch}}},
	}}
	resp, err := client.SeedBrokers()[0].Request(ctx, byName{req})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}
