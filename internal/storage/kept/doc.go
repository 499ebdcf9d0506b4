// Package kept owns the records that a broker keeps but does not serve: stray logs, the copies that followers and
// failbacks save, and the *.aside, *.damaged and *.unverified files. It lists them, raises their conditions, and
// deletes them with their topic or by its retention.ms.
//
// Called by logdir, from any goroutine; a Keeper does its I/O in one job at a time. The tools call the
// functions that list.
//
// Never deletes records whose topic or age it does not know, and never deletes a record earlier than
// retention would in a live log. Never creates such records: their makers decide what is worth keeping.
package kept
