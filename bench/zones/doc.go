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
//
// The MTU is 9,000, and segmentation offload is on unless the link loses packets. The hosts inherit the
// machine's congestion control and buffer limits. The router and the kernel's packet processing share
// the CPUs with the servers.
//
// The slow disk intercepts fsync and fdatasync with seccomp. A call returns after the given time and
// flushes nothing, and concurrent calls overlap.
//
// Any program can run there. The command runs on host 1, $HOST2 to $HOST4 are prefixes for the other
// hosts, and host N has the address 10.77.0.N. All that the command has started ends with it:
//
//	go run ./bench/zones/run -rtt 20ms -mbit 1000 -loss 0.01 -fsync 3ms bash
package zones
