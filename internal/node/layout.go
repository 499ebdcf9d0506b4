package node

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/balancer"
)

// Layout lists the addresses of all brokers' listeners, so that `ottla health` can try those that it does not use itself.
func (n *Node) Layout() *condition.Layout {
	const plaintext = 0 // the id of that security protocol
	img := n.imageInEffect()
	controllers := n.cfg.ControllerListeners[0]
	l := &condition.Layout{ControllerProtocol: n.cfg.SecurityProtocol(controllers)}
	l.AreControllersOpen = l.ControllerProtocol == config.Plaintext
	l.ControllersNeedCertificate = l.ControllerProtocol == config.SSL && strings.EqualFold(n.cfg.ListenerView(controllers).String("ssl.client.auth"), "required")
	var fenced []int32
	for b := range img.Cluster.Brokers() {
		if b.Fenced {
			fenced = append(fenced, b.ID)
			continue
		}
		for _, e := range b.Endpoints {
			address := config.Listener{Host: e.Host, Port: int(e.Port)}.Addr()
			l.Endpoints = append(l.Endpoints, condition.Endpoint{Broker: b.ID, Listener: e.Name, Address: address, IsOpen: e.SecurityProtocol == plaintext})
		}
	}
	if img.Topics.Len() > 0 {
		l.Emptied = slices.DeleteFunc(fenced, func(id int32) bool { return balancer.HasReplica(img, id) })
	}
	return l
}
