package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
)

// brokenOutdated returns the pods that are not ready and have earlier values, because the new values may be their cure.
// Those that have started come last, since the quorum may need their votes; otherwise the highest id is first.
// While blocker fails to start with the new values, it returns none: they would break one pod more.
func brokenOutdated(pods []pod, revision string) (broken []pod, blocker *pod) {
	var started []pod
	for _, p := range slices.Backward(pods) {
		switch {
		case p.isReady():
		case !p.exists(), p.isStopping(), p.revision() == revision && !p.server().Started:
			blocker = &p
		case p.revision() == revision:
		case p.server().Started:
			started = append(started, p)
		default:
			broken = append(broken, p)
		}
	}
	if blocker != nil {
		return nil, blocker
	}
	return append(broken, started...), nil
}

// replaceBroken deletes one outdated pod that is not ready. The disruption budget holds all drains meanwhile, and would refuse an eviction.
func (j *job) replaceBroken(ctx context.Context, pods []pod) (refusal error) {
	broken, blocker := brokenOutdated(pods, j.set.Status.UpdateRevision)
	if blocker != nil {
		return awaitReady(ctx, []pod{*blocker})
	}
	for _, p := range broken {
		if mayServe(ctx, p) {
			refusal = j.checkSafeToStop(ctx, p)
			if refusal != nil {
				continue
			}
		}
		if err := send(ctx, j.api, http.MethodDelete, j.api.core("pods/"+p.Metadata.Name), onlyIfSame(p)); err != nil {
			return err
		}
		return waiting{what: "Replacing pod " + p.Metadata.Name + ", which is not ready"}
	}
	return refusal
}

// mayServe is false only for a pod that certainly serves no client. Without a quorum, safe-to-stop would never let such a pod go.
func mayServe(ctx context.Context, p pod) bool {
	if !p.server().Started {
		return false
	}
	err := probe(ctx, p, "/readyz")
	return err == nil || errors.Is(err, errSilent)
}

// replaceReady evicts the outdated pod with the highest id. The disruption budget is the lock between this Job and a drain.
func (j *job) replaceReady(ctx context.Context, pods []pod) error {
	for _, p := range slices.Backward(pods) {
		if p.revision() == j.set.Status.UpdateRevision {
			continue
		}
		if err := j.checkSafeToStop(ctx, p); err != nil {
			return err
		}
		request := eviction{"policy/v1", "Eviction", metadata{Name: p.Metadata.Name}, onlyIfSame(p)}
		if err := send(ctx, j.api, http.MethodPost, j.api.core("pods/"+p.Metadata.Name+"/eviction"), request); err != nil {
			return err
		}
		return waiting{what: "Replacing pod " + p.Metadata.Name}
	}
	return nil
}

func onlyIfSame(p pod) (options deleteOptions) {
	options.Preconditions.UID = p.Metadata.UID
	return options
}

func (j *job) checkSafeToStop(ctx context.Context, p pod) error {
	args := []string{"cluster", "safe-to-stop", "--id", strconv.Itoa(p.id)}
	if j.goal.IgnoreTopics != "" {
		args = append(args, "--ignore-topic="+j.goal.IgnoreTopics)
	}
	if _, err := j.tool(ctx, args...); err != nil {
		return waiting{"Pod " + p.Metadata.Name + " may not stop yet", err.Error() + "\nIn the chart, the value ignoreTopics stands for --ignore-topic."}
	}
	return nil
}

// awaitReady names a pod that is not ready. It prefers one that does not run, since the others may only be waiting for that one.
func awaitReady(ctx context.Context, pods []pod) error {
	unready := slices.DeleteFunc(slices.Clone(pods), pod.isReady)
	if len(unready) == 0 {
		return nil
	}
	p := unready[max(0, slices.IndexFunc(unready, func(p pod) bool { return p.trouble() != "" }))]
	w := waiting{"Waiting for pod " + p.Metadata.Name, p.trouble()}
	if w.why != "" {
		return w
	}
	w.why = "it is in sync, and counts as ready once DNS has had 35 s to learn its address"
	if err := probe(ctx, p, "/insyncz?strict"); err != nil {
		w.why = err.Error()
	}
	return w
}
