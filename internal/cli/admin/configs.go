package admin

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs sends changes of settings to where they belong: what concerns one broker is checked by that one.
func (a *Client) AlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	owned := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, r := range req.Resources {
		ofBroker := r.ResourceType == kmsg.ConfigResourceTypeBroker || r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger
		if !ofBroker || r.ResourceName == "" || a.Controllers && r.ResourceType == kmsg.ConfigResourceTypeBroker {
			owned.Resources = append(owned.Resources, r)
			continue
		}
		id, err := strconv.ParseInt(r.ResourceName, 10, 32)
		if err != nil {
			return err
		}
		one := kmsg.NewPtrIncrementalAlterConfigsRequest()
		one.Resources = append(one.Resources, r)
		answer, err := a.AskNode(ctx, int32(id), "incrementalAlterConfigs", one)
		if err := alteredConfigs(answer, err); err != nil {
			return err
		}
	}
	if len(owned.Resources) == 0 {
		return nil
	}
	answer, err := a.Ask(ctx, "incrementalAlterConfigs", owned)
	return alteredConfigs(answer, err)
}

func alteredConfigs(answer kmsg.Response, err error) error {
	if err != nil {
		return err
	}
	for _, r := range answer.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if err := AnswerError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
