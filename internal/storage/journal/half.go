package journal

import "github.com/ottla-io/ottla/internal/env"

// Each lap costs an fsync of every segment that has entries in it, so a lap over thousands of partitions must be long.
// The file is therefore sparse. The start of each half is its fixed part, which has disk blocks from the beginning, so
// that the journal works on a full disk. A half grows beyond that only when a lap needs it.

const (
	// FixedBytes is the usual size of both fixed parts together.
	FixedBytes = 64 << 20
	// linksPerFixedPart is how many segments a lap of the fixed size may have. A lap with more is longer in proportion.
	// That makes 512 KiB for each fsync of a segment.
	linksPerFixedPart = 64
	// stepsPerFixedPart sets the size of a step in which a half grows or is wiped, to 256 KiB.
	stepsPerFixedPart = 128
	// pageBytes is the size of the writes of zeros. After writes of 1 MiB, each later commit takes about a sixth more
	// CPU time on ext4.
	pageBytes = 4096
)

// half describes one half of the file. Its numbers count from its start.
type half struct {
	start  int64
	filled int64 // the bytes below it have disk blocks, which spares an fsync any change of the file system's metadata
	used   int64 // the length of its latest lap
	stale  int64 // if above used, the bytes between them may have entries of earlier laps
}

func (j *Journal) half(lap uint64) *half { return &j.halves[(lap+1)%2] }

func (j *Journal) stepBytes() int64 { return max(j.fixedBytes/stepsPerFixedPart, pageBytes) }

// lapBytes returns the length of a lap that has entries of so many segments.
func (j *Journal) lapBytes(links int) int64 {
	return min(j.halfBytes, max(j.fixedBytes, int64(links)*j.fixedBytes/linksPerFixedPart))
}

// grow reports whether the present half has blocks up to end, or has got them. It leaves the producers at least as much
// space as the whole file would take.
func (j *Journal) grow(end int64) (bool, error) {
	h := j.half(j.lap)
	if end <= h.filled || end > j.halfBytes {
		return end <= h.filled, nil
	}
	to := min(end+j.stepBytes(), j.halfBytes)
	j.isCramped = !j.opts.HasRoomFor(to - h.filled + j.fileBytes())
	if j.isCramped {
		return false, nil
	}
	err := writeZeros(env.UnwrapFile(j.file), h.start+h.filled, h.start+to) // the wrapper would wait for space
	j.isCramped = j.env.FS().IsNoSpace(err)
	if j.isCramped {
		return false, nil
	}
	h.filled = to
	return true, err
}

var zeroPage [pageBytes]byte

func writeZeros(f env.File, from, to int64) error {
	for from < to {
		n := min(pageBytes-from%pageBytes, to-from)
		if _, err := f.WriteAt(zeroPage[:n], from); err != nil {
			return err
		}
		from += n
	}
	return nil
}
