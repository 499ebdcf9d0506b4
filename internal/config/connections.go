package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var hostPattern = regexp.MustCompile(`^[0-9a-zA-Z%._:-]+$`)

// ConnectionOverrides parses max.connections.per.ip.overrides into limits by host name or address.
func (n *Node) ConnectionOverrides() (map[string]int, error) {
	const key = "max.connections.per.ip.overrides"
	limits := map[string]int{}
	for _, item := range n.List(key) {
		if item == "" {
			continue
		}
		colon := strings.LastIndexByte(item, ':')
		host := strings.Trim(item[:max(colon, 0)], " []")
		limit, err := strconv.ParseInt(strings.TrimSpace(item[colon+1:]), 10, 32)
		if err != nil || !hostPattern.MatchString(host) {
			return nil, fmt.Errorf("%s has the entry %q: write host:count", key, item)
		}
		limits[host] = int(limit)
	}
	return limits, nil
}

func (n *Node) checkConnectionLimits() []error {
	overrides, err := n.ConnectionOverrides()
	switch {
	case err != nil:
		return []error{n.problem("max.connections.per.ip.overrides", "%w", err)}
	case n.Int("max.connections.per.ip") == 0 && len(overrides) == 0:
		return []error{n.problem("max.connections.per.ip",
			"max.connections.per.ip=0 refuses every client; raise it, or list the allowed hosts in max.connections.per.ip.overrides")}
	}
	return nil
}

// SocketBuffer returns the size that the operator has given to a socket buffer setting, or 0 if the
// kernel is to size the buffer. Kafka's default is described to clients, but does not apply.
func (n *Node) SocketBuffer(key string) int {
	if _, given := n.Given(key); !given {
		return 0
	}
	return max(n.Int(key), 0)
}
