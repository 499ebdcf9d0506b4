// Package topicpolicy judges requests by the settings that protect topics, and by the rules for new
// topics and new values. It takes the place of Kafka's CreateTopicPolicy and AlterConfigPolicy.
//
// Called by the controller for each change of a topic, by a broker for DeleteRecords, and by the
// tools that explain or foresee a refusal. Each refusal is a POLICY_VIOLATION whose message names
// the topic, the value, the setting and the way out.
//
// Never looks at who asks: it guards against accidents, and whoever may change the cluster's
// settings can lift it. Never judges an inherited value, because the controller does not know the
// defaults in the brokers' files. Package config has the syntax of the settings.
package topicpolicy
