package kerberos

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"
)

// Replays remembers authenticators for as long as they are valid. It tells them apart by their
// ciphertext. The library's cache uses principal and time, which two honest clients can share.
type Replays struct {
	mu        sync.Mutex
	expiries  map[[sha256.Size]byte]time.Time
	nextSweep time.Time
}

// Add records a verified authenticator, and reports whether it is new.
func (r *Replays) Add(ciphertext []byte, now, expires time.Time) bool {
	digest := sha256.Sum256(ciphertext)
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isSeen := r.expiries[digest]; isSeen {
		return false
	}
	if r.expiries == nil {
		r.expiries = map[[sha256.Size]byte]time.Time{}
	}
	if now.After(r.nextSweep) {
		maps.DeleteFunc(r.expiries, func(_ [sha256.Size]byte, expiry time.Time) bool { return now.After(expiry) })
		r.nextSweep = now.Add(time.Minute)
	}
	r.expiries[digest] = expires
	return true
}
