package layout

import "fmt"

// EndsInside is what is wrong with a file that has lost its end, if it was not cut between two batches.
const EndsInside = "the file ends inside a batch"

// DamageError says that the bytes of a file are not what was written.
type DamageError struct {
	File     string
	Position int64
	Problem  string
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s is damaged at position %d: %s", e.File, e.Position, e.Problem)
}
