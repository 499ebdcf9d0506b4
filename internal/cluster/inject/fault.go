package inject

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Fault is a Rule as users write it, with names in place of codes. See ottlatest.Fault.
type Fault struct {
	API, Topic   string
	Count        int
	Error        string
	Delay        time.Duration
	LoseResponse bool
}

var faultAPIs = map[string]int16{
	"Produce":      protocol.KeyProduce,
	"Fetch":        protocol.KeyFetch,
	"OffsetCommit": protocol.KeyOffsetCommit,
	"EndTxn":       protocol.KeyEndTxn,
}

// Rule checks the fault and returns its rule.
func (f Fault) Rule() (*Rule, error) {
	key, isSupported := faultAPIs[f.API]
	code := errorCode(f.Error)
	switch {
	case !isSupported:
		return nil, fmt.Errorf("API %q is not supported; use Produce, Fetch, OffsetCommit or EndTxn", f.API)
	case key == protocol.KeyEndTxn && f.Topic != "":
		return nil, errors.New("an EndTxn request names no topic; leave Topic empty")
	case f.Count < 0:
		return nil, fmt.Errorf("Count %d is negative; use 0 for a fault that lasts until it is removed", f.Count)
	case f.Delay < 0:
		return nil, fmt.Errorf("Delay %v is negative", f.Delay)
	case f.Error != "" && code == kerr.None:
		return nil, fmt.Errorf("%q is not a Kafka error; use a name such as NOT_LEADER_OR_FOLLOWER", f.Error)
	case f.Error != "" && f.LoseResponse:
		return nil, errors.New("a lost response cannot carry an error; set either Error or LoseResponse")
	case f.Error == "" && f.Delay == 0 && !f.LoseResponse:
		return nil, errors.New("the fault has no effect; give it an error, a delay or a lost response")
	}
	return &Rule{
		APIKey: key, Topic: f.Topic, Count: f.Count,
		Delay: f.Delay, ErrorCode: code, LoseResponse: f.LoseResponse,
	}, nil
}

// errorCode returns the code of the Kafka error with that name, or kerr.None.
func errorCode(name string) int16 {
	if name == "NOT_LEADER_FOR_PARTITION" { // the former name, which the Go clients still use
		return kerr.NotLeaderOrFollower.Code
	}
	for code := kerr.UnknownServerError.Code; code <= math.MaxUint8; code++ {
		if kerr.Name(code) == name {
			return code
		}
	}
	return kerr.None
}
