package rebalance

import (
	"fmt"
	"net/netip"

	"github.com/ottla-io/ottla/internal/balance"
)

// findSharedVolumes sets Volume for the directories that appear to be on one volume. DescribeLogDirs
// reports only a volume's size and free space, which equal disks also share while they are empty or
// evenly filled. Directories of one host and capacity therefore count as one volume only if
//
//   - their used bytes agree, and are enough for the logs of all of them, and
//   - either their logs differ in size, or the volume holds more than an empty file system does.
//
// They count as one volume all together or not at all, so a wrong guess leaves them equal shares.
func findSharedVolumes(d *disks, hosts map[int32]string) {
	logs := map[*balance.Dir]int64{}
	for _, stored := range d.logs {
		for _, l := range stored {
			logs[&d.dirs[l.broker][l.dir]] += l.size
		}
	}
	alike := map[string][]*balance.Dir{}
	for id, dirs := range d.dirs {
		host := hosts[id]
		if address, err := netip.ParseAddr(host); err == nil && address.IsLoopback() {
			host = "localhost"
		}
		for i := range dirs {
			if dirs[i].Capacity > 0 {
				name := fmt.Sprintf("%q %d", host, dirs[i].Capacity)
				alike[name] = append(alike[name], &dirs[i])
			}
		}
	}
	for name, dirs := range alike {
		capacity, leastUsed, leastLogs := dirs[0].Capacity, dirs[0].Used, logs[dirs[0]]
		var mostUsed, mostLogs, allLogs int64
		for _, dir := range dirs {
			leastUsed, mostUsed = min(leastUsed, dir.Used), max(mostUsed, dir.Used)
			leastLogs, mostLogs, allLogs = min(leastLogs, logs[dir]), max(mostLogs, logs[dir]), allLogs+logs[dir]
		}
		noise := capacity / 100 // what may be written between two responses
		possible := len(dirs) > 1 && mostUsed-leastUsed <= noise && allLogs <= leastUsed+noise
		if possible && (mostLogs-leastLogs > 2*noise || leastUsed-mostLogs > capacity/12) {
			for _, dir := range dirs {
				dir.Volume = name
			}
		}
	}
}
