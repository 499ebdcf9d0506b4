// Package logends owns a table of the end offsets of a broker's logs, in memory that outlives the
// process. After a crash of only the process, the table proves that the logs have lost nothing.
//
// Called by storage for every append and truncation, and by node around loading and registration;
// from any goroutine. All methods accept a nil receiver, which stands for a node without such memory.
//
// Never stores the table on a disk: a disk that loses writes or is restored would take the table back
// with the logs. Never vouches for logs that it has not compared.
//
// Sources: KIP-966 (clean shutdown detection).
package logends
