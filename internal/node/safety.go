package node

import (
	"errors"
	"fmt"
	"sync"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/security"
)

// checkStart returns the reasons for which a node refuses its own settings: those that Ottla lacks,
// and those that promise a protection which would not hold. Open, Check and CheckSettings all call
// it, so ottla migrate check reports every refusal before the node is stopped.
//
// A rule belongs here only if the node's own settings decide it. A mismatch with a controller or a
// feature level is a condition (hazards.go). A listener whose SASL mechanism would verify nothing
// fails in security.Open, which the same callers run, and which also judges a listener that is
// added at run time.
func checkStart(e env.Env, cfg *config.Node) error {
	stored := sync.OnceValue(func() config.Layers { return format.ReadStored(e.FS(), cfg).Settings })
	return errors.Join(
		checkSupported(cfg),
		security.CheckClientAuth(cfg, stored),
		checkDefaultDenial(cfg),
		checkPolicyClasses(cfg),
		checkTopicPolicy(cfg),
	)
}

// checkDefaultDenial fails if the settings deny access by default, but no authorizer would do that.
func checkDefaultDenial(cfg *config.Node) error {
	const key = "allow.everyone.if.no.acl.found"
	if _, isGiven := cfg.Given(key); !isGiven || cfg.Bool(key) || cfg.String("authorizer.class.name") != "" {
		return nil
	}
	return fmt.Errorf("%s: %s is false, but the node has no authorizer, so every client could do everything. "+
		"Set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer, and list the principals of all nodes "+
		"and of your administrators in super.users, or the authorizer locks them out. Or remove the setting", cfg.Where(key), key)
}

// checkPolicyClasses fails if a controller would accept the requests that a Java policy is to reject.
// Brokers do not run these policies, also in Kafka.
func checkPolicyClasses(cfg *config.Node) error {
	if !cfg.HasRole(config.RoleController) {
		return nil
	}
	var problems []error
	for _, policy := range []struct{ key, replacement string }{
		{"create.topic.policy.class.name", "ottla.topic.policy.*"},
		{"alter.config.policy.class.name", "ottla.topic.policy.config.ranges and ottla.topic.protected.regex"},
	} {
		if class := cfg.String(policy.key); class != "" {
			problems = append(problems, fmt.Errorf("%s: %s is %s, but Ottla cannot load Java classes, so it would accept what the policy rejects. "+
				"Restate the rules with %s, or with ACLs, and remove the setting", cfg.Where(policy.key), policy.key, class, policy.replacement))
		}
	}
	return errors.Join(problems...)
}

// checkTopicPolicy fails if the file protects topics or has rules for them, which only the cluster's settings can.
func checkTopicPolicy(cfg *config.Node) error {
	var problems []error
	for _, e := range cfg.TopicPolicyInFile() {
		problems = append(problems, fmt.Errorf("%s: %s would have no effect, because it counts only as a setting of the whole cluster. "+
			"Remove the line, start the node, and run: ottla configs --alter --broker-defaults --add-config-file FILE, with that line in FILE",
			e.Where(), e.Key))
	}
	return errors.Join(problems...)
}
