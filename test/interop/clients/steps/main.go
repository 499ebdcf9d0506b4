// Command steps is the program of bench/clients for sarama. A setting is the name of a duration in sarama.Config.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

type program struct {
	servers  []string
	topic    string
	config   *sarama.Config
	producer sarama.SyncProducer
	consumer sarama.PartitionConsumer
}

func main() {
	p := &program{servers: strings.Split(os.Args[1], ","), topic: os.Args[2], config: configure(os.Args[3:])}
	named := map[string]func() error{"start": p.start, "write": p.write, "read": p.read}
	for steps := bufio.NewScanner(os.Stdin); steps.Scan(); {
		if err := named[steps.Text()](); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}

func configure(settings []string) *sarama.Config {
	c := sarama.NewConfig()
	c.Producer.Return.Successes = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	fields := map[string]*time.Duration{
		"Net.DialTimeout": &c.Net.DialTimeout, "Net.ReadTimeout": &c.Net.ReadTimeout, "Consumer.Retry.Backoff": &c.Consumer.Retry.Backoff,
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		d, err := time.ParseDuration(value)
		if err != nil || fields[name] == nil {
			log.Fatalf("%s is no known setting with a duration", setting)
		}
		*fields[name] = d
	}
	return c
}

func (p *program) message() *sarama.ProducerMessage {
	return &sarama.ProducerMessage{Topic: p.topic, Value: sarama.StringEncoder("value")}
}

func (p *program) start() error {
	producer, err := sarama.NewSyncProducer(p.servers, nil)
	if err != nil {
		return err
	}
	defer producer.Close()
	_, _, err = producer.SendMessage(p.message())
	return err
}

// write repeats a write, because sarama gives up after three retries.
func (p *program) write() (err error) {
	if p.producer == nil {
		p.producer, err = sarama.NewSyncProducer(p.servers, p.config)
		if err != nil {
			return err
		}
	}
	for {
		if _, _, err := p.producer.SendMessage(p.message()); err == nil {
			return nil
		}
		time.Sleep(p.config.Producer.Retry.Backoff)
	}
}

func (p *program) read() error {
	if p.consumer == nil {
		client, err := sarama.NewConsumer(p.servers, p.config)
		if err != nil {
			return err
		}
		p.consumer, err = client.ConsumePartition(p.topic, 0, sarama.OffsetNewest)
		if err != nil {
			return err
		}
	}
	messages := p.consumer.Messages()
	if <-messages == nil {
		return errors.New("the consumer has stopped")
	}
	for len(messages) > 0 {
		<-messages
	}
	return nil
}
