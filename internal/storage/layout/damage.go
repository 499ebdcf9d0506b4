package layout

import "fmt"

// EndsInside is the Problem of a file that was cut off in the middle of a batch.
const EndsInside = "the file ends inside a batch"

// DamageError reports that a file does not hold the bytes that were written.
type DamageError struct {
	File     string
	Position int64
	Problem  string
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s is damaged at position %d: %s", e.File, e.Position, e.Problem)
}
