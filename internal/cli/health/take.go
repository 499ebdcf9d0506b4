package health

import (
	"cmp"
	"context"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

// Target says which cluster to survey, with which settings, and how long to wait.
type Target struct {
	Bootstrap     string
	IsControllers bool
	Props         map[string]string
	// Timeout is the user's limit for each response. With 0 the survey takes the client's short wait.
	Timeout time.Duration
	// IsBrief gives a node that has not sent a byte only a third of that wait, once another node has responded.
	IsBrief bool
	// WithApplications also looks at the groups, the other listeners and the disk space.
	WithApplications bool
}

// Survey is a survey that a tool has taken, with what an explanation needs to know about its image.
type Survey struct {
	*survey.Survey
	ClusterID string
	// Broker is the address of the broker whose metadata the image has, or "".
	Broker string
	// HasELR reports whether the image has the eligible leader replicas of its offline partitions.
	HasELR bool
	// MinISR is valid if there is an image.
	MinISR explain.MinISR
	// ControllerBarrier says why the user's settings cannot get into the controllers' listener. It is nil if they may.
	ControllerBarrier error

	isCurrent bool
}

// IsCurrent reports whether the image is from a broker that reaches the active controller.
func (s *Survey) IsCurrent() bool { return s.isCurrent }

// Take surveys a cluster in two rounds: the brokers, and then the partitions and the controllers. It fails
// only for invalid settings, or if ctx ends.
func Take(ctx context.Context, streams *command.Streams, t Target) (*Survey, error) {
	client, err := admin.New(streams, t.Bootstrap, WithExplainClientID(t.Props))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	client.Timeout = cmp.Or(t.Timeout, client.Timeout)
	client.Hurry = cmp.Or(t.Timeout, client.ShortWait())
	anonymous, err := admin.New(streams, t.Bootstrap, WithExplainClientID(nil))
	if err != nil {
		return nil, err
	}
	defer anonymous.Close()
	w := newWay(ctx, t, client, anonymous)
	defer w.onContact()
	s := &Survey{Survey: survey.Take(ctx, w, t.WithApplications)}
	s.HasELR, s.MinISR = w.hasELR, w.minISR
	s.ControllerBarrier = w.controllerBarrier()
	if w.source != nil {
		s.Broker, s.ClusterID = w.source.Address, w.source.ClusterID
		s.isCurrent = !w.source.lacksController()
	}
	for _, v := range w.sortedVisits() {
		s.ClusterID = cmp.Or(s.ClusterID, v.ClusterID)
	}
	return s, ctx.Err()
}
