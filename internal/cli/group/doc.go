// Package group owns the tools that list, describe, explain and delete groups of every type, and
// reset and delete their offsets.
//
// Called by cli through the table of tools.
//
// Never resets an offset without --execute.
package group
