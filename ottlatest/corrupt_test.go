package ottlatest_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/console/shop"
)

func TestACorruptReplicaIsRepaired(t *testing.T) {
	t.Parallel()
	c, client := start(t, ottlatest.Brokers(3), ottlatest.Topic("orders", 1))
	produce(t, client, "a", "b", "c")
	sick := c.Leader("orders", 0)
	segment := func() []byte {
		// The file is missing for a moment while the repair swaps it.
		b, _ := os.ReadFile(filepath.Join(sick.Dir(), "data", "orders-0", "00000000000000000000.log"))
		return b
	}
	sick.Stop()
	intact := segment()
	sick.Corrupt("orders", 0, 1)
	if bytes.Equal(segment(), intact) {
		t.Fatal("the segment has not changed")
	}
	sick.Start()
	shop.Eventually(t, func() error {
		if !bytes.Equal(segment(), intact) {
			return errors.New("the segment is still damaged")
		}
		return nil
	})
}
