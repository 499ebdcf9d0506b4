package metadatalog

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/metadata/registration"
)

// imageTree is an image as folders and files, as Kafka's shell shows it.
func imageTree(img *image.Image) *entry {
	root := folder()
	local := root.add("local", folder())
	local.add("version", file(command.KafkaVersion))
	local.add("commitId", file(command.OttlaVersion()))
	i := root.add("image", folder())
	p := img.Provenance
	i.add("provenance", file(fmt.Sprintf("offset %d, epoch %d, time %s", p.Offset, p.Epoch, javaTime(time.UnixMilli(p.Time).UTC()))))
	features := i.add("features", folder())
	for name, level := range img.Features.All() {
		if name == metadata.FeatureMetadata {
			features.add("metadataVersion", file("Optional["+img.Features.MetadataVersion().String()+"]"))
			continue
		}
		features.add("finalized_"+name, file(strconv.Itoa(int(level))))
	}
	clusterTree(i.add("cluster", folder()), img)
	topicsTree(i.add("topics", folder()), img)
	configsTree(i.add("configs", folder()), img)
	i.add("producerIds", folder()).add("nextProducerId", file(strconv.FormatInt(img.ProducerIDs.Next, 10)))
	quotasTree(i.add("clientQuotas", folder()), img)
	securityTree(i, img)
	return root
}

// javaTime is how Java writes a time in UTC: without what is zero at its end.
func javaTime(t time.Time) string {
	layout := "2006-01-02T15:04"
	switch {
	case t.Nanosecond() > 0:
		layout += ":05.000"
	case t.Second() > 0:
		layout += ":05"
	}
	return t.Format(layout) + "Z[UTC]"
}

func clusterTree(dir *entry, img *image.Image) {
	brokers, controllers := dir.add("brokers", folder()), dir.add("controllers", folder())
	for b := range img.Cluster.Brokers() {
		brokers.add(strconv.Itoa(int(b.ID)), file(brokerText(b)))
	}
	for c := range img.Cluster.Controllers() {
		controllers.add(strconv.Itoa(int(c.ID)), file(fmt.Sprintf("ControllerRegistration(id=%d, incarnationId=%s, zkMigrationReady=%t, "+
			"listeners=%s, supportedFeatures=%s)",
			c.ID, c.IncarnationID, c.ZkMigrationReady, endpointsText(c.Endpoints), featuresText(c.Features))))
	}
}

func brokerText(b *image.Broker) string {
	rack := "Optional.empty"
	if b.Rack != nil {
		rack = "Optional[" + *b.Rack + "]"
	}
	return fmt.Sprintf("BrokerRegistration(id=%d, epoch=%d, incarnationId=%s, listeners=%s, supportedFeatures=%s, rack=%s, fenced=%t, "+
		"inControlledShutdown=%t, isMigratingZkBroker=%t, directories=%s, cordonedDirectories=%s)",
		b.ID, b.Epoch, b.IncarnationID, endpointsText(b.Endpoints), featuresText(b.Features), rack, b.Fenced,
		b.InControlledShutdown, b.IsMigratingZkBroker, registration.ListText(b.Directories), registration.ListText(b.CordonedDirs))
}

var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

func endpointsText(endpoints []image.Endpoint) string {
	texts := make([]string, len(endpoints))
	for i, e := range endpoints {
		protocol := strconv.Itoa(int(e.SecurityProtocol))
		if int(e.SecurityProtocol) < len(securityProtocols) && e.SecurityProtocol >= 0 {
			protocol = securityProtocols[e.SecurityProtocol]
		}
		texts[i] = fmt.Sprintf("Endpoint(listenerName='%s', securityProtocol=%s, host='%s', port=%d)", e.Name, protocol, e.Host, e.Port)
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

func featuresText(features []image.FeatureRange) string {
	var texts []string
	for _, f := range features {
		texts = append(texts, fmt.Sprintf("%s: %d-%d", f.Name, f.Min, f.Max))
	}
	slices.Sort(texts)
	return "{" + strings.Join(texts, ", ") + "}"
}

func topicsTree(dir *entry, img *image.Image) {
	byName, byID := dir.add("byName", folder()), dir.add("byId", folder())
	for t := range img.Topics.All() {
		topic := folder()
		topic.add("name", file(t.Name))
		topic.add("id", file(t.ID.String()))
		for n, p := range t.Partitions {
			topic.add(strconv.Itoa(n), file(p.String()))
		}
		byName.add(t.Name, topic)
		byID.add(t.ID.String(), topic)
	}
}

var resourceNames = map[int8]string{
	image.ResourceTopic: "TOPIC", image.ResourceBroker: "BROKER", image.ResourceBrokerLogger: "BROKER_LOGGER",
	image.ResourceClientMetrics: "CLIENT_METRICS", image.ResourceGroup: "GROUP",
}

func configsTree(dir *entry, img *image.Image) {
	for resource, settings := range img.Configs.All() {
		name := resourceNames[resource.Type]
		if resource.Name != "" {
			name += ":" + resource.Name
		}
		e := dir.add(name, folder())
		for key, value := range settings {
			e.add(key, file(mirrorledger.Redact(resource.Name, key, value)))
		}
	}
}

// quotasTree names an entity by its parts, those of a default as <default>.
func quotasTree(dir *entry, img *image.Image) {
	kinds := map[string]string{"client-id": "clientId", "ip": "ip", "user": "user"}
	escape := strings.NewReplacer(`\`, `\\`, "(", `\(`, ")", `\)`)
	for q := range img.ClientQuotas.All() {
		var parts []string
		for _, part := range q.Entity { // client-id, ip, user
			name := "<default>"
			if part.Name != nil {
				name = escape.Replace(*part.Name)
			}
			parts = append(parts, kinds[part.Type]+"("+name+")")
		}
		e := dir.add(strings.Join(parts, "_"), folder())
		for key, value := range q.Values {
			e.add(key, file(java.Float(value, 64)))
		}
	}
}

// securityTree shows credentials, tokens and access control entries. Keys of passwords stand there as they do in the files that were read.
func securityTree(dir *entry, img *image.Image) {
	scram := dir.add("scram", folder())
	mechanisms := map[int8]*entry{1: scram.add("SCRAM-SHA-256", folder()), 2: scram.add("SCRAM-SHA-512", folder())}
	for c := range img.Scram.All() {
		if m := mechanisms[c.Mechanism]; m != nil {
			m.add(c.Name, file(fmt.Sprintf("ScramCredentialData(salt=%s, storedKey=%s, serverKey=%s, iterations=%d)",
				hex.EncodeToString(c.Salt), hex.EncodeToString(c.StoredKey), hex.EncodeToString(c.ServerKey), c.Iterations)))
		}
	}
	acls := dir.add("acls", folder()).add("byId", folder())
	for a := range img.ACLs.All() {
		acls.add(a.Id.String(), file(fmt.Sprintf("StandardAcl(resourceType=%s, resourceName=%s, patternType=%s, principal=%s, host=%s, "+
			"operation=%s, permissionType=%s)",
			acl.ResourceText(a.ResourceType), a.ResourceName, acl.PatternText(a.PatternType),
			a.Principal, a.Host, acl.OperationText(a.Operation), acl.PermissionText(a.PermissionType))))
	}
	tokens := dir.add("delegationToken", folder())
	for t := range img.DelegationTokens.All() {
		tokens.add(t.TokenId, file(fmt.Sprintf("DelegationTokenDatatokenId=%s(owner=%s(tokenRequester=%s(renewers=%s, issueTimestamp=%d, "+
			"maxTimestamp=%d), expiryTimestamp=%d",
			t.TokenId, t.Owner, t.Requester, strings.Join(t.Renewers, " "), t.IssueTimestamp, t.MaxTimestamp, t.ExpirationTimestamp)))
	}
}
