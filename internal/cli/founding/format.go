package founding

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// Format formats the empty directories of a node, which then joins its cluster or founds it. outlook tells the user which.
func Format(o format.Options) (res *format.Result, outlook string, err error) {
	world := real.New(real.Options{})
	o.Now = world.Now()
	o.IgnoreFormatted = true
	others, isFirst, err := format.OtherControllers(o.Config)
	if err != nil {
		return &format.Result{}, "", err
	}
	empty, err := emptyDirectories(world, o)
	if err != nil {
		return &format.Result{}, "", err
	}
	o.NoInitialControllers = true
	if slices.Contains(empty, o.Config.MetadataLogDir) {
		if outlook, err = decide(world, &o, others, isFirst); err != nil {
			return &format.Result{}, "", err
		}
	}
	res, err = format.Format(world.FS(), world.Rand(), o)
	return res, outlook, err
}

// decide sets how a node without a metadata log is formatted.
func decide(world *real.Env, o *format.Options, others []string, isFirst bool) (outlook string, err error) {
	hasData := format.HasData(world.FS(), o.Config)
	if isFirst && len(others) == 0 {
		if hasData {
			return "", fmt.Errorf("the only controller has partitions, but no metadata log in %s; mount that directory, or restore it from a copy. "+
				"Nothing was formatted", o.Config.MetadataLogDir)
		}
		o.Standalone, o.NoInitialControllers = true, false
		return "This node is the only controller, so it founds the cluster.\n", nil
	}
	all, err := askOnce(*o, others)
	if err != nil {
		return "", err
	}
	if o.Config.HasRole(config.RoleController) && !format.NamesItself(o.Config) && all.witness() == "" && !hasData {
		return "", errNobodyFounds(o.Config)
	}
	o.Undecided = isFirst && all.witness() == "" && !hasData
	o.Standalone = o.Undecided && all.allowFounding() // so that Kafka can start on the directory too
	o.NoInitialControllers = !o.Standalone
	return describe(*o, isFirst, all), nil
}

// errNobodyFounds is for settings that all controllers of a new cluster may share, so that each would wait for another.
func errNobodyFounds(cfg *config.Node) error {
	own := voterset.ControllerEndpoints(cfg)[0]
	return fmt.Errorf("no other controller knows the cluster, and controller.quorum.bootstrap.servers lacks this one's address, %s, so none "+
		"might ever found it. Put the controller listener into advertised.listeners, and spell its address the same in both settings. "+
		"To join a cluster that is down, use --no-initial-controllers. Nothing was formatted", config.HostPort{Host: own.Host, Port: int(own.Port)})
}

func emptyDirectories(world *real.Env, o format.Options) ([]string, error) {
	empty, err := format.Unformatted(world.FS(), o.Config, o.ClusterID)
	if err != nil || len(empty) == 0 {
		return nil, err
	}
	mounts, err := ReadMounts("/")
	if err != nil {
		return nil, err
	}
	for _, dir := range empty {
		if err := mounts.Check(dir); err != nil {
			return nil, err
		}
	}
	return empty, nil
}

// askOnce fails if the only cluster that answers has another id.
func askOnce(o format.Options, others []string) (answers, error) {
	a, err := newAsker(o.Config, o.ClusterID, others)
	if err != nil {
		return nil, err
	}
	defer a.close()
	all := a.ask()
	for _, one := range all {
		if errors.Is(one.err, errOtherCluster) && all.witness() == "" {
			return nil, fmt.Errorf("the controller at %s has another cluster id than %s, so nothing was formatted; "+
				"use the cluster.id in its meta.properties, or correct controller.quorum.bootstrap.servers", one.address, o.ClusterID)
		}
	}
	return all, nil
}

func describe(o format.Options, isFirst bool, all answers) string {
	var text strings.Builder
	switch {
	case all.witness() != "":
		fmt.Fprintf(&text, "The cluster exists, as %s confirms, so this node joins it.\n", all.witness())
	case o.Standalone:
		text.WriteString("All other controllers run, and none knows a cluster, so this node founds it.\n")
	case o.Undecided:
		text.WriteString("This node founds the cluster once all other controllers run, unless one of them knows it already.\n")
	case isFirst:
		text.WriteString("This node has data of the cluster, so it joins the other controllers and founds none.\n")
	default:
		fmt.Fprintf(&text, "This node joins the cluster, which %s founds once all controllers run.\n", founderOf(o.Config))
	}
	for _, missing := range all.missing() {
		fmt.Fprintf(&text, "No answer yet from %s.\n", missing)
	}
	return text.String()
}

func founderOf(cfg *config.Node) string {
	if len(cfg.QuorumBootstrapServer) == 0 {
		return "a controller"
	}
	return cfg.QuorumBootstrapServer[0].String()
}
