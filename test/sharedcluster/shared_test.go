// Package sharedcluster shows one ottlatest cluster for all the tests of a package.
package sharedcluster

import (
	"crypto/rand"
	"log"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

var shared *ottlatest.Cluster

func TestMain(m *testing.M) {
	var err error
	if shared, err = ottlatest.New(ottlatest.Brokers(3)); err != nil {
		log.Fatal(err)
	}
	defer shared.Close()
	m.Run()
}

func TestOrders(t *testing.T) {
	for _, order := range []string{"coffee", "tea"} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			c := shared.For(t)
			topic := "orders-" + rand.Text() // topics outlive their tests
			c.CreateTopic(topic, 1)
			c.Produce(topic, ottlatest.Record{Value: []byte(order)})
			if got := c.Records(topic); len(got) != 1 || string(got[0].Value) != order {
				t.Errorf("read %v", got)
			}
		})
	}
}
