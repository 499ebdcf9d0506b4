package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

var ageMetric = regexp.MustCompile(`(?m)^ottla_mirror_group_offsets_age_seconds\S* (\S+)$`)

// manyGroups measures the age of the copied offsets while every group keeps moving in every partition, and then a plan.
func (b *bench) manyGroups(ctx context.Context) error {
	const maxOffset = 100
	n, topic, err := b.farMirrorOf(ctx, "groups")
	if err != nil {
		return err
	}
	if err := errors.Join(b.source.fill(ctx, partitions, maxOffset*partitions, topic), b.commitAll(ctx, topic, 0)); err != nil {
		return err
	}
	// The groups commit every 5 s, as consumers do by default, or as often as the source allows.
	var offset int64
	var committing errgroup.Group
	end := time.Now().Add(2 * b.window)
	committing.Go(func() (err error) {
		for ticks := time.Tick(5 * time.Second); err == nil && time.Now().Before(end) && offset < maxOffset; <-ticks {
			offset++
			err = b.commitAll(ctx, topic, offset)
		}
		return err
	})
	var ages []float64
	for ; err == nil && time.Now().Before(end.Add(b.window)); time.Sleep(250 * time.Millisecond) {
		var age float64
		age, err = n.offsetsAge()
		ages = append(ages, age)
	}
	if err := errors.Join(err, committing.Wait()); err != nil {
		return err
	}
	b.add(offsetsAge, "s", slices.Max(ages))
	b.add("80 ms, many groups: commits of each group", "", float64(offset))

	start := time.Now()
	out, err := b.mirrorOutput(n, "plan", "--json")
	if err != nil {
		return err
	}
	b.add(planTime, "s", time.Since(start).Seconds())
	var plan mirrorapi.Comparison
	if err := json.Unmarshal(out, &plan); err != nil {
		return err
	}
	copied := slices.DeleteFunc(plan.Groups, func(g mirrorapi.Group) bool {
		return len(g.Offsets) != partitions || slices.ContainsFunc(g.Offsets, func(o mirrorapi.GroupOffset) bool { return o.Destination != offset })
	})
	if len(copied) != b.groups {
		return fmt.Errorf("only %d of %d groups have their last offsets", len(copied), b.groups)
	}
	return nil
}

// commitAll moves every group of the source to an offset in all partitions.
func (b *bench) commitAll(ctx context.Context, topic string, offset int64) error {
	offsets := kadm.Offsets{}
	for i := range int32(partitions) {
		offsets.AddOffset(topic, i, offset, -1)
	}
	var commits errgroup.Group
	commits.SetLimit(64)
	for i := range b.groups {
		commits.Go(func() error { return b.source.admin.CommitAllOffsets(ctx, fmt.Sprint("group-", i), offsets) })
	}
	return commits.Wait()
}

func (n *node) offsetsAge() (float64, error) {
	metrics, err := n.get("/metrics")
	if found := ageMetric.FindSubmatch(metrics); found != nil {
		return strconv.ParseFloat(string(found[1]), 64)
	}
	return 0, errors.Join(errors.New("the node reports no age of its offsets"), err)
}
