// Package ottlatest runs a Kafka-compatible cluster inside a Go test. Its brokers and controllers
// are real: they replicate, elect leaders and keep their data in a temporary directory. It needs no
// container or JVM, and works with any client.
//
//	func TestOrders(t *testing.T) {
//		c := ottlatest.Start(t, ottlatest.Topic("orders", 3))
//		placeOrder(t, c.Addrs()) // the code under test
//		records := c.AwaitRecords("orders", 1)
//		...
//	}
//
// The cluster stops with the test, and leaves no goroutine, port or file behind. Close your clients
// first, with defer or with a t.Cleanup after [Start]. Parallel tests can each start a cluster, or
// share one that TestMain has started with [New].
//
// # Faults
//
// The methods of [Node] kill, freeze or isolate a node, or break its disk. [Cluster.Inject] makes
// the requests of clients fail, wait or lose their responses.
//
// # Virtual time
//
// With the option [InMemory], a cluster runs inside a [testing/synctest] bubble, where a timeout
// passes as soon as all goroutines are blocked. Clients connect through [Cluster.DialContext].
//
//	synctest.Test(t, func(t *testing.T) {
//		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(3), ottlatest.Topic("orders", 1))
//		client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialContext))
//		...
//		c.Leader("orders", 0).Freeze()
//		...
//	})
//
// The clock stands still while a goroutine waits for a mutex. With franz-go, run
// "go test -tags synctests", which replaces its mutexes with channels.
//
// # Waits
//
// A method that waits for the cluster gives up after one minute, or after ten virtual minutes in a
// bubble. It then fails the test with the state that it saw last.
package ottlatest
