package setup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// caRequest is the part of the command line that changes the CA.
type caRequest struct {
	step           string // "" without --new-ca
	skipped        []string
	clientPaths    []string
	areClientsDone bool
}

func addNewCAFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String("new-ca", "", "take one `step` of a change of the CA: trust, sign or drop, in this order")
	command.CompleteWith(cmd, "new-ca", caSteps...)
	f.StringArray("clients", nil, "with --new-ca, also update the client file at this `path`, or all in that directory")
	f.Bool("clients-trust-both", false, "with --new-ca sign, confirm that all applications and mirrors trust the old and the new CA")
	f.StringSlice("skip-host", nil, "with --new-ca sign or drop, go on although these `hosts` are dead")
}

func readCARequest(cmd *cobra.Command, args []string) (r caRequest, _ error) {
	r.step = command.Text(cmd, "new-ca")
	r.clientPaths, _ = cmd.Flags().GetStringArray("clients")
	r.areClientsDone, _ = cmd.Flags().GetBool("clients-trust-both")
	skipped, _ := cmd.Flags().GetStringSlice("skip-host")
	for _, text := range skipped {
		name, err := hostName(text)
		if err != nil {
			return r, err
		}
		r.skipped = append(r.skipped, name)
	}
	switch own := command.GivenOf(cmd, "clients", "clients-trust-both", "skip-host"); {
	case !command.Given(cmd, "new-ca") && len(own) > 0:
		return r, command.Usagef("--%s needs --new-ca", own[0])
	case !command.Given(cmd, "new-ca"):
		return r, nil
	case !slices.Contains(caSteps, r.step):
		return r, command.Usagef("--new-ca %q: the steps are trust, sign and drop", r.step)
	case len(args) > 0:
		return r, command.Usagef("--new-ca is for all hosts of the directory, so leave out %s", args[0])
	case r.step == stepTrust && command.Given(cmd, "skip-host"):
		return r, command.Usage("--new-ca trust contacts no host, so leave out --skip-host")
	case r.step != stepSign && command.Given(cmd, "clients-trust-both"):
		return r, command.Usage("--clients-trust-both is only for --new-ca sign")
	}
	return r, command.RefuseTogether(cmd, "new-ca", "add", "controllers", "rack", "name", "data-dir")
}

// takeStep checks that the step before is complete, and notes this one in the layout.
func (d *directory) takeStep(ctx context.Context, r caRequest, now time.Time) error {
	if err := d.CAs.checkOrder(r.step); err != nil {
		return err
	}
	d.step, d.isRepeated = r.step, r.step == d.CAs.Step
	d.hasOtherClients = len(r.clientPaths) > 0
	var err error
	switch {
	case r.step != stepTrust:
		err = d.checkNodes(ctx, r, now)
	case !d.isRepeated:
		err = d.beginChange(now)
	}
	if err != nil {
		return err
	}
	if r.step == stepSign && !d.isRepeated && !r.areClientsDone {
		return fmt.Errorf("the nodes trust the new CA, but a client that does not can no longer connect after this step. "+
			"Once each application, mirror and backup runs with a client file that has both CAs, add --clients-trust-both; see %s. Nothing was changed", newCAPage)
	}
	d.CAs.Step = r.step
	return nil
}

// printStep says what a step has done, and what the user does next.
func (d *directory) printStep(w io.Writer) {
	switch d.step {
	case stepTrust:
		fmt.Fprintf(w, "Step 1 of 3: cluster %s has a new CA, which lasts until %s. The old one still signs.\n", d.ClusterID, d.successor.NotAfter().Format(time.DateOnly))
	case stepSign:
		fmt.Fprintf(w, "Step 2 of 3: the new CA has signed the certificates of the hosts and of %s. The old keys still work.\n", adminFile)
	case stepDrop:
		if d.isRepeated && len(d.outdated) == 0 {
			d.printCompletion(w)
			return
		}
		fmt.Fprintln(w, "Step 3 of 3: the hosts' files no longer have the old CA. Its keys work until each host has installed them.")
	}
	d.printClientFiles(w)
	hosts := d.Hosts
	if d.step == stepDrop && d.isRepeated {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !slices.Contains(d.outdated, h.Name) })
		fmt.Fprintf(w, "The old CA is still trusted by %s.\n", strings.Join(d.outdated, ", "))
	}
	fmt.Fprint(w, "\nRun these commands, for the hosts in any order. No node needs a restart.\n\n")
	d.printInstallation(w, hosts)
	fmt.Fprintf(w, "\n%s\n", afterTheHosts[d.step])
	if d.hasOtherClients {
		fmt.Fprintln(w, "Give that command the same --clients, or those files keep the old CA.")
	}
}

var afterTheHosts = map[string]string{
	stepTrust: `Restart each application and backup with its updated client file; the passwords have not changed. Replace every copy of admin.properties.
Give each mirror of this cluster its updated file, with ottla mirror alter --source-config. To update files elsewhere, repeat this step with --clients PATH.
Then run: ottla init --new-ca sign --clients-trust-both`,
	stepSign: `Replace every copy of admin.properties, also in a mirror that logs in with it. The next step locks out the old key.
Then run: ottla init --new-ca drop`,
	stepDrop: `Give the applications and mirrors their updated client files, or they go on trusting what the old ca.key signs. Back up this directory again.
To check that no node trusts the old CA, repeat: ottla init --new-ca drop`,
}

func (d *directory) printCompletion(w io.Writer) {
	if len(d.unchecked) == 0 {
		fmt.Fprintf(w, "The change is complete: no node of cluster %s trusts the old CA.\n", d.ClusterID)
	} else {
		fmt.Fprintf(w, "The checked nodes of cluster %s no longer trust the old CA. Not checked: %s.\n", d.ClusterID, strings.Join(d.unchecked, ", "))
	}
	d.printClientFiles(w)
}

func (d *directory) printClientFiles(w io.Writer) {
	if len(d.clientFiles) > 0 {
		fmt.Fprintf(w, "Updated the CAs in %s.\n", command.Printable(strings.Join(d.clientFiles, ", ")))
	}
}
