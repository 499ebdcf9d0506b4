package raft

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// UpgradeError explains why kraft.version cannot be raised. It wraps a protocol error.
type UpgradeError struct {
	Err     *kerr.Error
	Message string
}

func (e *UpgradeError) Error() string { return e.Message }

// Unwrap returns the protocol error.
func (e *UpgradeError) Unwrap() error { return e.Err }

// UpgradeKRaftVersion raises kraft.version and writes the static voters to the log, with the
// directory ids that they have reported through UpdateRaftVoter. It does not wait for the commit. A
// caller that needs to know can append a record afterwards, which commits only if the upgrade does.
// UpgradeKRaftVersion does nothing if the level is already in force or being appended.
//
// It fails with ErrNotLeader, ErrEpochFenced or an *UpgradeError. An UpgradeError wraps
// INVALID_UPDATE_VERSION, or UNKNOWN_SERVER_ERROR while a voter's directory id is still unknown.
func (q *Quorum) UpgradeKRaftVersion(epoch int32, level int16, validateOnly bool) error {
	v := q.view.Load()
	invalid := func(format string, args ...any) error {
		return &UpgradeError{kerr.InvalidUpdateVersion, fmt.Sprintf(format, args...)}
	}
	switch {
	case level == v.kraftVersion:
		return nil
	case level < v.kraftVersion:
		return invalid("%s cannot be lowered from %d to %d", metadata.FeatureKRaft, v.kraftVersion, level)
	case v.reportedVoters == nil:
		return ErrNotLeader
	}
	for _, voter := range v.reportedVoters.All() {
		switch {
		case level < voter.MinKRaft || level > voter.MaxKRaft:
			return invalid("%s cannot be raised to %d: voter %d has reported support for %d to %d only",
				metadata.FeatureKRaft, level, voter.Key.ID, voter.MinKRaft, voter.MaxKRaft)
		case voter.Key.DirectoryID == uuid.Zero:
			return &UpgradeError{kerr.UnknownServerError, fmt.Sprintf(
				"%s cannot be raised yet: voter %d has not reported its directory id; check that it is running",
				metadata.FeatureKRaft, voter.Key.ID)}
		}
	}
	if validateOnly {
		return nil
	}
	m := protocol.NewKRaftVersionRecord()
	m.KRaftVersion = level
	prepared, err := q.accumulator.prepareUpgrade(epoch, q.env.Now().UnixMilli(), m, v.reportedVoters.Record())
	if err == nil && prepared {
		q.logger.Info("Upgrading kraft.version", "level", level, "voters", v.reportedVoters.IDs())
		q.SchedulePreparedAppend()
	}
	return err
}

// prepareUpgrade prepares the control records of a kraft.version upgrade. It returns false if they
// were already prepared in this epoch.
func (a *batchAccumulator) prepareUpgrade(epoch int32, now int64, messages ...protocol.Message) (bool, error) {
	a.mu.Lock()
	alreadyPrepared := a.upgradePrepared && a.open && a.epoch == epoch
	if a.open && a.epoch == epoch {
		a.upgradePrepared = true
	}
	a.mu.Unlock()
	if alreadyPrepared {
		return false, nil
	}
	_, err := a.prepareControl(epoch, now, messages...)
	return err == nil, err
}
