package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// resize removes the pods beyond the goal, but only once they hold no replica, and then makes the cluster forget them.
func (j *job) resize(ctx context.Context) error {
	if err := j.uncordonStaying(ctx); err != nil {
		return err
	}
	surplus, err := j.surplusBrokers(ctx)
	if err != nil {
		return err
	}
	if j.set.Spec.Replicas > j.goal.Replicas {
		if err := j.empty(ctx, surplus); err != nil {
			return err
		}
		return j.scale(ctx)
	}
	for _, id := range surplus {
		p, err := j.readPod(ctx, id)
		if err != nil {
			return err
		}
		if p.exists() {
			return waiting{"Waiting for the end of pod " + p.Metadata.Name, p.trouble()}
		}
	}
	if err := j.empty(ctx, surplus); err != nil { // after kubectl scale, the brokers still have replicas
		return err
	}
	for _, id := range surplus {
		if _, err := j.tool(ctx, "cluster", "unregister", "--id", strconv.Itoa(id)); err != nil {
			return err
		}
		j.say("Unregistered broker %d. Its volume stays, as the claim %s.", id, j.claim(id))
	}
	return nil
}

func (j *job) scale(ctx context.Context) error {
	var s scale
	s.Spec.Replicas = j.goal.Replicas
	if err := send(ctx, j.api, http.MethodPatch, j.api.apps("statefulsets/"+j.name+"/scale"), s); err != nil {
		return err
	}
	return waiting{what: fmt.Sprintf("Scaled to %d pods", j.goal.Replicas)}
}

func (j *job) surplusBrokers(ctx context.Context) ([]int, error) {
	table, err := j.tool(ctx, "cluster", "list-endpoints", "--include-fenced-brokers")
	return j.brokersFrom(j.goal.Replicas, table), err
}

// brokersFrom returns the ids from first on in the output of list-endpoints. It leaves out brokers that are no pods of this release.
func (r release) brokersFrom(first int, table string) (ids []int) {
	for line := range strings.Lines(table) {
		columns := strings.Fields(line)
		if len(columns) < 2 {
			continue
		}
		if id, err := strconv.Atoi(columns[0]); err == nil && id >= first && columns[1] == r.host(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// empty cordons brokers, and moves their replicas away.
func (j *job) empty(ctx context.Context, ids []int) error {
	if len(ids) == 0 {
		return nil
	}
	var words []string
	for _, id := range ids {
		if err := j.annotateClaim(ctx, id, cordonAnnotation, "true"); err != nil {
			return err
		}
		words = append(words, strconv.Itoa(id))
	}
	list := strings.Join(words, ",")
	if line := "Moving all replicas off the brokers " + list; j.emptying != line {
		j.emptying = line
		j.say("%s.", line)
	}
	_, err := j.tool(ctx, "rebalance", "--remove-brokers", list, "--execute")
	return err
}

// uncordonStaying undoes the cordons of a shrink that was rolled back. It leaves the cordons of an administrator.
func (j *job) uncordonStaying(ctx context.Context) error {
	for id := voterCount; id < j.goal.Replicas; id++ {
		c, err := j.readClaim(ctx, id)
		if err != nil {
			return err
		}
		if c.Metadata.Annotations[cordonAnnotation] != "true" {
			continue
		}
		if err := j.cancelRemoval(ctx, id); err != nil {
			return err
		}
		if _, err := j.tool(ctx, "configs", "--alter", "--broker", strconv.Itoa(id), "--delete-config", "cordoned.log.dirs"); err != nil {
			return err
		}
		if err := j.annotateClaim(ctx, id, cordonAnnotation, "false"); err != nil {
			return err
		}
	}
	return nil
}

// cancelRemoval ends the moves and throttles that a Job has left behind, if it was killed while it emptied this broker.
func (j *job) cancelRemoval(ctx context.Context, id int) error {
	plan, err := j.tool(ctx, "rebalance")
	if err != nil { // the tool names an unfinished run before it plans
		plan = err.Error()
	}
	if !isBeingEmptied(id, plan) {
		return nil
	}
	if _, err := j.tool(ctx, "rebalance", "--cancel"); err != nil {
		return err
	}
	j.say("Cancelled the moves off broker %d.", id)
	return nil
}

var unfinishedRemoval = regexp.MustCompile(`To resume it: ottla rebalance --remove-brokers ([0-9,]+) --execute`)

// isBeingEmptied reads the output of rebalance. It is false for any other run, which is an administrator's.
func isBeingEmptied(id int, plan string) bool {
	match := unfinishedRemoval.FindStringSubmatch(plan)
	return match != nil && slices.Contains(strings.Split(match[1], ","), strconv.Itoa(id))
}
