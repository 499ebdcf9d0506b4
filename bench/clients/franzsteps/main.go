// Command franzsteps is the program of bench/clients for franz-go. A setting is the name of an option that takes a duration.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	server, topic := os.Args[1], os.Args[2]
	opts := []kgo.Opt{kgo.SeedBrokers(strings.Split(server, ",")...), kgo.DefaultProduceTopic(topic)}
	for _, setting := range os.Args[3:] {
		opts = append(opts, option(setting))
	}
	var client *kgo.Client
	for steps := bufio.NewScanner(os.Stdin); steps.Scan(); {
		if client == nil {
			client = connect(steps.Text(), topic, opts)
		}
		if err := take(steps.Text(), client); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}

func option(setting string) kgo.Opt {
	name, value, _ := strings.Cut(setting, "=")
	d, err := time.ParseDuration(value)
	opt := map[string]kgo.Opt{
		"DialTimeout": kgo.DialTimeout(d), "RequestTimeoutOverhead": kgo.RequestTimeoutOverhead(d), "MetadataMinAge": kgo.MetadataMinAge(d),
		"ProduceRequestTimeout": kgo.ProduceRequestTimeout(d), "FetchMaxWait": kgo.FetchMaxWait(d),
	}[name]
	if err != nil || opt == nil {
		log.Fatalf("%s is no known option with a duration", setting)
	}
	return opt
}

func connect(step, topic string, opts []kgo.Opt) *kgo.Client {
	if step == "read" {
		opts = append(opts, kgo.ConsumerGroup(topic+"-franz-go"), kgo.ConsumeTopics(topic))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func take(step string, client *kgo.Client) error {
	if step == "write" {
		return client.ProduceSync(context.Background(), kgo.StringRecord("value")).FirstErr()
	}
	for {
		fetches := client.PollFetches(context.Background()) // the library retries by itself
		if fetches.NumRecords() > 0 {
			return nil
		}
	}
}
