// Package systemd owns what a service tells systemd: that it has started, the priority of its log
// lines, and that a restart cannot help.
//
// Called by the commands that run as services. It changes nothing outside a systemd unit.
//
// Never starts or stops a unit.
package systemd
