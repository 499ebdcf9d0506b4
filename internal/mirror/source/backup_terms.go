package source

import "strings"

// The errors of this package use a mirror's terms. No topic name has a blank, so the phrases match none.
var backupTerms = strings.NewReplacer(
	"the destination's brokers reach", "the backup reaches", "the mirror's user", "the backup's user", "a mirror needs", "a backup needs",
	" at the source", "", "the source", "the cluster", "source broker ", "broker ",
)

type reworded struct{ error }

func (r reworded) Error() string { return backupTerms.Replace(r.error.Error()) }
func (r reworded) Unwrap() error { return r.error }

// ForBackup returns an error of this package in the terms of a backup, which has neither a source nor a mirror.
func ForBackup(err error) error {
	if err == nil {
		return nil
	}
	return reworded{err}
}
