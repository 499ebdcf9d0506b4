// Package operation defines what a controller write operation returns: records with a response, a
// rejection, or a sequence of steps if the operation is too large for one event.
//
// Called by controller and by the managers below it.
//
// Never holds metadata, and never appends to the log.
package operation
