package main

// The names of the figures.
const (
	mirrorCPU    = "loopback: CPU time of the mirror's node"
	makerCPU     = "loopback: CPU time of MirrorMaker 2 alone"
	makerBothCPU = "loopback: CPU time of MirrorMaker 2 and its destination"
	mirrorRate   = "loopback: mirror"
	consumerRate = "loopback: consumer"
	farMirror    = "80 ms: mirror"
	farConsumer  = "80 ms: consumer"
	offsetsAge   = "80 ms, many groups: highest age of the offsets"
	planTime     = "80 ms, many groups: plan"
	idleMemory   = "%d idle partitions: added memory"
	idleCPU      = "%d idle partitions: added CPU time"
)
