package admin

import (
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// refreshOnDisconnect makes producers with acks=0 refresh their metadata when a connection closes.
// That is the only way for a former leader to refuse their records. franz-go alone reconnects to it,
// and loses every record of the partition until metadata.max.age.ms has passed.
type refreshOnDisconnect struct {
	mu      sync.Mutex
	clients []*kgo.Client // all that were created with these options
}

// OnNewClient implements kgo.HookNewClient.
func (h *refreshOnDisconnect) OnNewClient(client *kgo.Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clients = append(h.clients, client)
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (h *refreshOnDisconnect) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, client := range h.clients {
		client.ForceMetadataRefresh()
	}
}
