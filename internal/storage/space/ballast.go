package space

import (
	"errors"
	"os"
	"path/filepath"
	"time"
)

// BallastFile is the name of a file of zeros in each directory. Removing it gives the node space to
// start, to follow the metadata and to delete after another program has used up the reserve.
const BallastFile = "ottla-ballast"

const (
	maxBallast = 1 << 20
	// ballastDelay keeps the ballast out of the startup, and spares short-lived nodes the write.
	ballastDelay = 5 * time.Second
)

func (v *Volume) ballastPath() string { return filepath.Join(v.dir, BallastFile) }

// writeBallast creates the ballast file. With probe, it first writes twice the size, to prove that
// there is more space than the file itself has freed. checkMu is held.
func (v *Volume) writeBallast(reserve int64, probe bool) error {
	fsys, size := v.m.env.FS(), min(maxBallast, reserve/8)
	f, err := fsys.Open(v.ballastPath(), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	end := size
	if probe {
		end = 2 * max(size, minCheckBytes)
	}
	zeros := make([]byte, minCheckBytes)
	for at := int64(0); at < end && err == nil; at += minCheckBytes {
		_, err = f.WriteAt(zeros[:min(minCheckBytes, end-at)], at)
	}
	if err == nil || v.hasBallast.Load() {
		err = errors.Join(err, f.Truncate(size), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err == nil {
		v.hasBallast.Store(true)
		return fsys.SyncDir(v.dir)
	}
	if !v.hasBallast.Load() {
		_ = fsys.Remove(v.ballastPath()) // a part of it would hold space that nothing gives back
	}
	return err
}

// dropBallast removes the ballast file, and reports whether there was one.
func (v *Volume) dropBallast() bool {
	if !v.hasBallast.Swap(false) {
		return false
	}
	if v.m.env.FS().Remove(v.ballastPath()) != nil {
		return false
	}
	v.limit.Add(min(maxBallast, v.reserve.Load()/8))
	return true
}
