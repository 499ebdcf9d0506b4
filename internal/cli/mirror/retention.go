package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

func newApplyRetention(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "apply-retention --mirror NAME", "Give topics that have failed over the retention of their source",
		func(ctx context.Context, r *run) error { return r.applyRetention(ctx) })
	cmd.Long = `A failover leaves retention.ms and retention.bytes unlimited. This command sets the values that the source
had, which may delete old records at once. It leaves out the topics whose retention you have set since, and
unless you name them, those that had stopped.`
	cmd.Flags().StringSlice("topic", nil, "only these `topics`")
	cmd.Flags().Bool("dry-run", false, "list the settings and what they would delete, and change nothing")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func (r *run) applyRetention(ctx context.Context) (err error) {
	req := mirrorapi.Retention{Mirror: r.mirror}
	req.DryRun, _ = r.cmd.Flags().GetBool("dry-run")
	if req.Topics, err = r.topics(); err != nil {
		return err
	}
	topics, err := ask[[]mirrorapi.TopicRetention](ctx, r.client, protocol.MirrorApplyRetention, req)
	if err != nil {
		return err
	}
	if len(topics) == 0 {
		fmt.Fprintln(r.Out, "No topic is waiting for its retention.")
	}
	for _, t := range topics {
		settings, deletes := command.Printable(cutover.Assignments(t.Settings)), cmp.Or(t.Deletes, "nothing")
		switch {
		case t.Failure != "":
			fmt.Fprintf(r.Out, "Topic %s cannot get %s: %s.\n", t.Topic, settings, command.Printable(t.Failure))
			err = command.Exit(1)
		case t.Skipped != "":
			fmt.Fprintf(r.Out, "Topic %s keeps an unlimited retention: %s.\n", t.Topic, t.Skipped)
		case req.DryRun:
			fmt.Fprintf(r.Out, "Topic %s would get %s, which deletes %s at once.\n", t.Topic, settings, deletes)
		default:
			fmt.Fprintf(r.Out, "Topic %s has %s, which deletes %s at once.\n", t.Topic, settings, deletes)
		}
	}
	return err
}

// delete removes the mirror, and prints the late writes and the retentions that only the mirror knew.
func (r *run) delete(ctx context.Context) error {
	// A mirror can be deleted even if this list cannot be had.
	unlimited, _ := ask[[]mirrorapi.TopicRetention](ctx, r.client, protocol.MirrorApplyRetention, mirrorapi.Retention{Mirror: r.mirror, DryRun: true})
	late := r.lateWrites(ctx)
	if _, err := ask[mirrorapi.Empty](ctx, r.client, protocol.MirrorDelete, mirrorapi.Name{Mirror: r.mirror}); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "Deleted mirror %s.\n", r.mirror)
	for _, text := range late {
		fmt.Fprintf(r.Err, "Warning: %s.\n", command.Printable(text))
	}
	if len(late) > 0 {
		fmt.Fprintln(r.Err, "Nothing watches the source any more. Unless these topics have failed back to it, "+
			"move its producers, and keep it until you have copied the records that you need.")
	}
	for _, t := range unlimited {
		fmt.Fprintf(r.Err, "Warning: topic %s keeps an unlimited retention. Its source had %s; setting that with ottla configs may delete the only copy of old records.\n",
			t.Topic, command.Printable(cutover.Assignments(t.Settings)))
	}
	return nil
}

// lateWrites says which records the source has, or may have, beyond those of the promoted topics.
func (r *run) lateWrites(ctx context.Context) (texts []string) {
	bounded, cancel := r.Within(ctx, r.ShortWait()) // the source is often shut down by now
	defer cancel()
	comparison, err := ask[mirrorapi.Comparison](bounded, r.client, protocol.MirrorPlan, mirrorapi.Cutover{Mirror: r.mirror})
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no result within %v", r.Stretch(r.ShortWait()).Round(time.Second))
	}
	if err != nil {
		last, _ := r.describe(ctx) // its problems include the late writes that the mirror saw last
		return append(last.Problems, "the source was not compared: "+err.Error())
	}
	for _, f := range comparison.Findings {
		if f.Kind == mirrorapi.KindRecords || f.IsAboutLateWrites {
			texts = append(texts, f.Text)
		}
	}
	return texts
}
