package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// undoActions are the actions that end a node's fault.
var undoActions = []string{"start", "thaw", "reconnect", "heal disk"}

// resetLab undoes all faults, and waits until the cluster has recovered from them.
func (r *request) resetLab(form *labForm) labResult {
	if err := form.check(); err != nil {
		return labFailure(http.StatusBadRequest, err)
	}
	lab := r.c.o.Lab
	r.logLabAction("reset", 0)
	for _, f := range lab.Faults() {
		lab.Remove(f.ID)
	}
	ctx, cancel := context.WithTimeout(r.ctx, labTimeout)
	defer cancel()
	undone := map[int32]bool{}
	for {
		for _, n := range lab.Nodes() {
			i := slices.IndexFunc(n.Actions, func(action string) bool { return slices.Contains(undoActions, action) })
			if i < 0 {
				continue
			}
			if undone[n.ID] && n.Error != "" {
				return labFailure(http.StatusConflict, fmt.Errorf("node %d did not start: %s", n.ID, n.Error))
			}
			undone[n.ID] = lab.Do(n.ID, n.Actions[i]) == nil // another caller may have been faster
		}
		err := lab.CheckRecovered()
		if err == nil {
			return labResult{status: http.StatusOK}
		}
		if !pause(ctx) {
			return labFailure(http.StatusConflict, fmt.Errorf("the faults are undone, but %w; reset again to wait longer", err))
		}
	}
}
