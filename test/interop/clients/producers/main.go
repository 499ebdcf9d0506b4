// Command producers is the load of bench/slowness for sarama and kafka-go, with their defaults apart from
// acks=all. Its first argument is the library; bench/slowness/clients.go describes the others.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
)

const bulkQueueRecords = 2000

type load struct {
	library, server, topic       string
	producers, valueBytes, total int
	recordsPerSecond             float64
	acknowledged, failed         atomic.Int64
}

type producer struct {
	*load
	id    int
	queue chan struct{} // has an element for each record without a result
	send  func(key, value []byte)
}

func main() {
	var l load
	_, err := fmt.Sscan(strings.Join(os.Args[1:], " "),
		&l.library, &l.server, &l.topic, &l.producers, &l.valueBytes, &l.recordsPerSecond, &l.total)
	if err != nil {
		log.Fatal("read the arguments: ", err)
	}
	var producers []*producer
	for id := range l.producers {
		p := &producer{load: &l, id: id, queue: make(chan struct{}, max(l.total, bulkQueueRecords))}
		if l.library == "sarama" {
			p.useSarama()
		} else {
			p.useKafkaGo()
		}
		producers = append(producers, p)
	}
	fmt.Println("ready")
	if _, err := fmt.Scanln(); err != nil {
		log.Fatal("wait for the start: ", err)
	}
	for _, p := range producers {
		go p.write()
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the run too
	fmt.Println(l.acknowledged.Load(), l.failed.Load())
}

func (p *producer) write() {
	burst := 0
	if p.total == 0 {
		burst = bulkQueueRecords
	}
	value := make([]byte, p.valueBytes)
	began := time.Now()
	for number := 0; p.total == 0 || number < p.total; number++ {
		due := time.Duration(float64(number-burst) / p.recordsPerSecond * float64(time.Second))
		time.Sleep(due - time.Since(began))
		p.queue <- struct{}{}
		p.send(fmt.Appendf(nil, "%d/%d", p.id, number), value)
	}
}

func (p *producer) finish(err error) {
	<-p.queue
	if err != nil {
		log.Print(err)
		p.failed.Add(1)
	} else {
		p.acknowledged.Add(1)
	}
}

func (p *producer) useSarama() {
	config := sarama.NewConfig()
	config.ClientID = p.topic
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	client, err := sarama.NewAsyncProducer([]string{p.server}, config)
	if err != nil {
		log.Fatal(err)
	}
	p.send = func(key, value []byte) {
		client.Input() <- &sarama.ProducerMessage{Topic: p.topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value)}
	}
	go func() {
		for {
			select {
			case <-client.Successes():
				p.finish(nil)
			case err := <-client.Errors():
				p.finish(err)
			}
		}
	}()
}

func (p *producer) useKafkaGo() {
	writer := &kafka.Writer{
		Addr: kafka.TCP(p.server), Topic: p.topic, RequiredAcks: kafka.RequireAll, Async: true,
		Transport: &kafka.Transport{ClientID: p.topic},
		Completion: func(messages []kafka.Message, err error) {
			for range messages {
				p.finish(err)
			}
		},
	}
	p.send = func(key, value []byte) {
		if err := writer.WriteMessages(context.Background(), kafka.Message{Key: key, Value: value}); err != nil {
			p.finish(err)
		}
	}
}
