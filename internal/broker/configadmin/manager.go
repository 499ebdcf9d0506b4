package configadmin

import (
	"log/slog"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Hooks connect a Manager with the rest of the node. DescribeConfigs uses only Levels, for the
// BROKER_LOGGER resource, and MaxDescribed, so it also works with empty Hooks for other resources.
type Hooks struct {
	// Levels holds the log level of each of the node's loggers.
	Levels *logging.Levels
	// Logger, if set, receives a line for each changed log level.
	Logger *slog.Logger
	// Validate, if set, checks that the running node can switch to the proposed listener configs.
	Validate func(current, proposed config.Listening) error
	// Controller is nil on a node without the controller role.
	Controller *controller.Controller
	// MaxDescribed limits the number of configs in one DescribeConfigs response: once the response
	// has more, the remaining resources fail. 0 means no limit.
	MaxDescribed int
}

// Manager serves the config APIs (Kafka's ConfigAdminManager). Set its exported fields before the
// first request; after that, any goroutine may call it.
type Manager struct {
	Hooks
	// Forward sends a request to the active controller. It is nil on a node without the broker role.
	Forward func(*rpc.Context, protocol.Request, func(protocol.Response))

	cfg   *config.Node
	image func() *image.Image
}

// New returns a Manager for a node's static configuration and the dynamic configs of an image.
func New(cfg *config.Node, img func() *image.Image) *Manager {
	return &Manager{cfg: cfg, image: img}
}
