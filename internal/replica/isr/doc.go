// Package isr is a leader's view of one partition's followers. It decides which changes of the ISR to
// propose, and how far the high watermark may advance.
//
//   - state.go: the partition's registration, and which metadata and requests a replica accepts.
//   - tracker.go: the leader's state, and what a new leader epoch or partition epoch does to it.
//   - follower.go: what a fetch says about a follower's position, and about its lag.
//   - change.go: expansion, shrinking, and the controller's decision.
//   - watermarks.go: the high watermark and the low watermark.
//   - holds.go: the ways to keep a follower out of the ISR, none of which safety needs.
//
// # Why a committed record survives
//
// A record is committed once it is below a leader's high watermark. The controller elects from the ISR
// or the ELR, so each of their members must have every committed record. Five rules see to that:
//
//  1. The high watermark waits for the maximal ISR, because the controller may already have accepted the
//     pending change, or may never accept it (KIP-497).
//  2. A follower joins only at the high watermark and at the start of the leader epoch. A new leader's
//     high watermark can be behind its predecessor's, but the start of its epoch cannot.
//  3. A proposal names the incarnation of each member that has fetched. The controller refuses it if one
//     has restarted since, and so may have lost records (KIP-903).
//  4. The high watermark stands still below min.insync.replicas, so the ELR misses no commit (KIP-966).
//     It also does while a replica has left the ISR and the metadata has yet to show that, because the
//     controller may have a higher minimum than the leader knows.
//  5. A position counts only if the follower's log agrees with the leader's up to there. The caller checks
//     that with package divergence (KIP-101). The position lapses once another broker may have led.
//
// invariants.go checks what one Tracker can know. The explorer in this package's tests checks the claim
// itself, in every history up to a bound; test/support/explore/README.md has its assumptions.
//
// Called by replica.Partition, which serializes the calls and sends the proposals.
//
// Never locks, and never reads a clock, a log or an image: each call gets what it needs as an Input.
// Never changes the ISR by itself: the controller does.
package isr
