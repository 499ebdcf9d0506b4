// Package diagnosis owns the rules that turn what was seen of a cluster into findings. A finding is one cause, with its
// symptoms and its remedy. The rules cover the quorum, the brokers and the partitions, and the applications that use them.
//
// Called by observe/survey, which makes the Observation for `ottla health`, `ottla explain` and the web console.
//
// Never does I/O, never states what was not observed, never guesses what an application intends, and never advises
// a step that can lose data without saying so.
package diagnosis
