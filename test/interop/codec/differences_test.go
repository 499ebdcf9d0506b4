//go:build interop

package codec

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// columns names the cells of each kind of row, after the first, which is the row's name. Those of
// a level are methods of Kafka's MetadataVersion.
var columns = map[string][]string{
	"error":       {"code", "retriable"},
	"api":         {"key", "lowest version", "highest version", "highest stable version", "listeners", "forward", "clusteraction", "header versions"},
	"feature":     {"default from level", "dependencies"},
	"record type": {"id", "lowest version", "highest version"},
	"setting":     {"type", "default", "valid values", "importance", "internal", "update mode"},
	"message":     {"kind", "id", "versions", "flexible", "listeners", "unstable"},
	"field":       {"after", "type", "versions", "null", "tag", "tagged", "flexible", "default", "ignorable", "mapkey", "zerocopy", "entity"},
	"struct":      {"versions"},
	"level": {
		"featureLevel", "isProduction", "didMetadataChange", "fetchRequestVersion", "listOffsetRequestVersion", "partitionRecordVersion",
		"partitionChangeRecordVersion", "registerBrokerRecordVersion", "isScramSupported", "isLeaderEpochBumpRequiredOnIsrShrink",
		"isMetadataTransactionSupported", "isDelegationTokenSupported", "isControllerRegistrationSupported", "isDirectoryAssignmentSupported",
		"isElrSupported", "isCordonedLogDirsSupported", "isCidrAclSupported", "isControllerUnregistrationSupported",
	},
}

// compare prints one line for each difference between rows of the form KIND, NAME, cells.
func compare(t *testing.T, kafkaRows, ourRows []string) {
	t.Helper()
	kafka, ours := byName(t, kafkaRows), byName(t, ourRows)
	all := maps.Clone(kafka)
	maps.Copy(all, ours)
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		names := columns[all[name][0]]
		switch {
		case kafka[name] == nil:
			lines = append(lines, name+": only in Ottla")
		case ours[name] == nil:
			lines = append(lines, name+": only in Kafka; "+cellsText(names, kafka[name][2:]))
		default:
			for i, column := range names {
				if theirs, own := kafka[name][2+i], ours[name][2+i]; theirs != own {
					lines = append(lines, fmt.Sprintf("%s: %s is %q in Kafka, %q in Ottla", name, column, theirs, own))
				}
			}
		}
	}
	if len(lines) > 0 {
		fmt.Println(strings.Join(lines, "\n"))
		t.Errorf("%d differences; docs/maintaining.md leads from each kind to the code", len(lines))
	}
}

func byName(t *testing.T, rows []string) map[string][]string {
	t.Helper()
	named := map[string][]string{}
	for _, r := range rows {
		cells := strings.Split(r, "\t")
		if len(cells) != 2+len(columns[cells[0]]) {
			t.Fatalf("the row %q does not fit the columns of its kind", r)
		}
		named[cells[0]+" "+cells[1]] = cells
	}
	return named
}

// cellsText leaves out the cells that are empty or false.
func cellsText(names, cells []string) string {
	var parts []string
	for i, cell := range cells {
		if cell != "" && cell != "false" {
			parts = append(parts, names[i]+"="+cell)
		}
	}
	return strings.Join(parts, ", ")
}
