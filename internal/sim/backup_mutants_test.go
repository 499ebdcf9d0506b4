package sim

func init() {
	mutantsByTest["TestBackupSeeds"] = []mutant{
		{"a restore aborts every open transaction", "backup/cut/cut.go", "		case last.HasOwnEpoch:\n", "		case ON:\n		case last.HasOwnEpoch:\n"},
		{"a missed tombstone goes unnoticed", "backup/cursor.go", "if k.mayHaveMissedDeletions() {", "if !ON && k.mayHaveMissedDeletions() {"},
		{"an expiry removes old records that are still needed", "backup/upkeep/expire.go", "isKept && p.To > start {", "!ON && isKept && p.To > start {"},
		{"a copy that is behind passes for whole", "backup/partition.go", "	case p.err != nil:\n", "	case ON:\n	case p.err != nil:\n"},
	}
	mutantsByTest["TestBackup[^S].*"] = []mutant{
		{"a late commit marker stays", "backup/cut/cut.go", "case last == nil || last.Epoch < m.Epoch:", "case !ON && (last == nil || last.Epoch < m.Epoch):"},
		{"a truncation goes unnoticed", "backup/partition.go", "isOlder || p.isTruncated ||", "isOlder || !ON && p.isTruncated ||"},
		{"a writer that has slept is not fenced", "backup/writer.go", "case err != nil || highest == w.highest:", "case ON || err != nil || highest == w.highest:"},
		{"an expiry removes a base", "backup/upkeep/expire.go", "|| number == kept.Base", "|| !ON && number == kept.Base"},
		{"a silent replica cannot have become the leader", "backup/leaders.go", `alive != "" {`, `!ON && alive != "" {`},
		{"a fenced replica cannot have become the leader", "backup/leaders.go", "if len(addresses) == 0 {", "if ON || len(addresses) == 0 {"},
		{"an expiry ignores holds", "backup/upkeep/expire.go", "if h.UntilMs < ", "if ON || h.UntilMs < "},
	}
}
