// Package zones is the hardware of the network benchmarks: hosts that are joined by links with a
// delay, a rate and packet loss, and a disk with a slow fsync. Programs run on them unchanged.
//
// A host is a network namespace with a veth pair to a router. The router holds each forwarded
// packet in a netfilter queue until it is due, so TCP's windows, pacing and retransmissions act as
// on a real network. Only IP headers are copied to user space. The namespaces have no names, and
// the kernel removes each one when its last process exits.
//
// Called by bench/network and by the command in run. It needs Linux 5.19, root, iproute2, nsenter
// and iptables, but not netem. It never changes the namespace of its caller.
package zones
