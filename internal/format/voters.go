package format

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/uuid"
)

// voters are those of the bootstrap snapshot; nil if there are none in it.
func (o *Options) voters(rnd env.Rand) ([]voterset.Voter, error) {
	if len(o.Config.QuorumVoters) > 0 && (o.Standalone || o.InitialControllers != "") {
		return nil, errors.New("--standalone and --initial-controllers create a dynamic quorum, but controller.quorum.voters " +
			"sets a static one; drop the flag, or replace the setting with controller.quorum.bootstrap.servers")
	}
	switch {
	case o.InitialControllers != "":
		return parseVoters(o.InitialControllers, o.Config.ControllerListeners[0])
	case o.Standalone && !o.Config.HasRole(config.RoleController):
		return nil, errors.New("--standalone makes this node the only voter, but its process.roles lacks controller")
	case o.Standalone:
		return []voterset.Voter{soleVoter(o.Config, uuid.Draw(rnd.Read))}, nil
	case !o.NoInitialControllers && o.Config.HasRole(config.RoleController) && len(o.Config.QuorumVoters) == 0:
		return nil, errors.New("the initial voters are unknown: pass --standalone for a single controller, " +
			"--found-or-join for several, or --no-initial-controllers to join an existing quorum")
	}
	return nil, nil
}

// parseVoters reads id@host:port:directory-id,…, in the order of the ids. Empty items count for nothing.
func parseVoters(text, listener string) ([]voterset.Voter, error) {
	var out []voterset.Voter
	for item := range strings.SplitSeq(text, ",") {
		if item == "" {
			continue
		}
		v, err := parseVoter(strings.TrimSpace(item), listener)
		if err != nil {
			return nil, fmt.Errorf("--initial-controllers: %q: %w; write id@host:port:directory-id", item, err)
		}
		if slices.ContainsFunc(out, func(o voterset.Voter) bool { return o.Key.ID == v.Key.ID }) {
			return nil, fmt.Errorf("--initial-controllers lists node %d twice", v.Key.ID)
		}
		out = append(out, v)
	}
	if len(out) == 0 {
		return nil, errors.New("--initial-controllers lists no controller")
	}
	slices.SortFunc(out, func(a, b voterset.Voter) int { return cmp.Compare(a.Key.ID, b.Key.ID) })
	return out, nil
}

func parseVoter(item, listener string) (v voterset.Voter, err error) {
	idText, rest, ok := strings.Cut(item, "@")
	switch {
	case !ok:
		return v, errors.New("the @ is missing")
	case idText == "":
		return v, errors.New("the node id is missing")
	}
	id, err := strconv.ParseInt(idText, 10, 32)
	switch {
	case err != nil:
		return v, errors.New("the node id is not a 32-bit number")
	case id < 0:
		return v, fmt.Errorf("node id %d is negative", id)
	}
	host, rest, err := cutHost(rest)
	if err != nil {
		return v, err
	}
	portText, dirText, ok := strings.Cut(rest, ":")
	if !ok {
		return v, errors.New("the directory id is missing")
	}
	port, err := strconv.ParseInt(portText, 10, 32)
	switch {
	case err != nil:
		return v, errors.New("the port is not a number")
	case port < 0 || port > 65535:
		return v, fmt.Errorf("port %d is out of range", port)
	}
	dir, err := uuid.Parse(dirText)
	if err != nil {
		return v, errors.New("the directory id is not one from `ottla storage random-uuid`")
	}
	if dir.Reserved() { // Kafka takes it here, and refuses the directory when it starts
		return v, fmt.Errorf("directory id %s is reserved", dir)
	}
	return voterset.Voter{
		Key:       voterset.ReplicaKey{ID: int32(id), DirectoryID: dir},
		Endpoints: []voterset.Endpoint{{Name: listener, Host: host, Port: uint16(port)}}, MaxKRaft: voterset.MaxKRaftVersion,
	}, nil
}

// cutHost takes the host, which may be an IPv6 address in brackets, and the colon behind it off.
func cutHost(text string) (host, rest string, err error) {
	if text == "" {
		return "", "", errors.New("the host is missing")
	}
	if bracketed, ok := strings.CutPrefix(text, "["); ok {
		if host, rest, ok = strings.Cut(bracketed, "]"); !ok {
			return "", "", errors.New("the IPv6 address lacks its closing bracket")
		}
		if rest, ok = strings.CutPrefix(rest, ":"); !ok {
			return "", "", errors.New("the port is missing")
		}
		return host, rest, nil
	}
	host, rest, ok := strings.Cut(text, ":")
	if !ok {
		return "", "", errors.New("the port is missing")
	}
	if host == "" {
		host = "localhost"
	}
	return host, rest, nil
}
