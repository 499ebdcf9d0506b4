package condition

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// VoterAddressCure is the advice for SharedVoterAddresses.
const VoterAddressCure = "give each of these controllers its own address in advertised.listeners, and restart them one at a time, the leader last"

// SharedVoterAddresses describes each address that several voters have, such as "voters 1,2 have the same address
// localhost:9093". Their quorum works until it needs an election, whose requests then reach the wrong node.
func SharedVoterAddresses(addresses map[int32]string) (shared []string) {
	sharers, written := map[string][]string{}, map[string]string{} // by normalized address
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		key := strings.ToLower(addresses[id])
		if port, isLoopback := strings.CutPrefix(key, "127.0.0.1:"); isLoopback {
			key = "localhost:" + port
		}
		sharers[key] = append(sharers[key], strconv.Itoa(int(id)))
		written[key] = addresses[id]
	}
	for _, key := range slices.Sorted(maps.Keys(sharers)) {
		if ids := sharers[key]; len(ids) > 1 {
			shared = append(shared, fmt.Sprintf("voters %s have the same address %s", strings.Join(ids, ","), written[key]))
		}
	}
	return shared
}
