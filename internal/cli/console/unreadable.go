package console

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// decodeFailure matches franz-go's errors for fetched bytes that it cannot decode. They have no type.
var decodeFailure = regexp.MustCompile(`^(encoded (crc|length) |length \d+ is too short|unable to decompress|unable to read .*not enough data|` +
	`unknown (\w+ )?magic|unknown attributes|invalid (record batch|compressed message set)|message set v1)`)

// unreadableBatch returns an error if a partition stopped at a batch that another fetch would only
// return again. With skipsTooLarge, a batch above the limit for decompression stops only its partition.
func unreadableBatch(fetches kgo.Fetches, skipsTooLarge bool) error {
	for _, fe := range fetches.Errors() {
		if errors.Is(fe.Err, admin.ErrFetchAgain) || skipsTooLarge && errors.Is(fe.Err, kgo.ErrMaxDecompress) {
			continue
		}
		if errors.Is(fe.Err, kerr.CorruptMessage) || errors.Is(fe.Err, kgo.ErrMaxDecompress) || decodeFailure.MatchString(fe.Err.Error()) {
			return fmt.Errorf("a record batch of %s-%d is invalid: %w", fe.Topic, fe.Partition, admin.ExplainTooLarge(fe.Err))
		}
	}
	return nil
}
