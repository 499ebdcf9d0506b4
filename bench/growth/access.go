package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/bench/beside"
)

func acls(r *run) {
	r.launch(1, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	r.createTopic("t", 1)
	readers := func(users ...string) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead).Allow(users...).AllowHosts("*")
	}
	grant := func(users ...string) {
		for _, created := range get(r.admin.CreateACLs(r.ctx, readers(users...))) {
			must(created.Err)
		}
	}
	r.build("create all, on one topic", func() { inChunks(names("User:u", r.n), grant) })
	r.change("create and delete one", func(int) {
		grant("User:new")
		must(get(r.admin.DeleteACLs(r.ctx, readers("User:new")))[0].Err)
	})
	r.topicRow()
	r.toolRow("acls --list")
	r.operation("acls --add", func() { r.tool("acls", "--add", "--topic", "t", "--allow-principal", "User:new") })
	r.operation("acls --remove", func() { r.tool("acls", "--remove", "--topic", "t", "--allow-principal", "User:new", "--force") })
	r.monitoringRows()
	r.startRow(func() {})
	r.backupRows()
}

func inChunks(all []string, send func(...string)) {
	for some := range slices.Chunk(all, perRequest) {
		send(some...)
	}
}

// addUsers gives each a SCRAM credential.
func (r *run) addUsers(users ...string) {
	var credentials []kadm.UpsertSCRAM
	for _, user := range users {
		credentials = append(credentials, kadm.UpsertSCRAM{
			User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32),
		})
	}
	must(get(r.admin.AlterUserSCRAMs(r.ctx, nil, credentials)).Error())
}

func (r *run) deleteUser(user string) {
	must(get(r.admin.AlterUserSCRAMs(r.ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)).Error())
}

func (r *run) userRow() {
	r.change("create and delete a user", func(int) {
		r.addUsers("new")
		r.deleteUser("new")
	})
}

func users(r *run) {
	r.launch(1)
	r.build("create all", func() { inChunks(names("u", r.n), r.addUsers) })
	r.userRow()
	r.toolRow("configs --describe --entity-type users")
	r.startRow(func() {})
}

func quotas(r *run) {
	r.launch(1)
	r.createTopic("t", 1)
	rate := 1e9
	set := func(users ...string) {
		rate++
		var entries []kadm.AlterClientQuotaEntry
		for _, user := range users {
			entries = append(entries, kadm.AlterClientQuotaEntry{
				Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
			})
		}
		for _, altered := range get(r.admin.AlterClientQuotas(r.ctx, entries)) {
			must(altered.Err)
		}
	}
	r.build("set all", func() { inChunks(names("u", r.n), set) })
	r.change("change one", func(int) { set("ANONYMOUS") })
	r.change("a write", func(i int) { r.write(r.first(), i, 1, "t") })
	r.toolRow("configs --describe --entity-type users")
	r.monitoringRows()
	r.startRow(func() {})
	r.backupRows()
}

func tokens(r *run) {
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret"`
	r.cluster.ClientOptions = []kgo.Opt{kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism())}
	r.toolFlags = []string{
		"--command-config", r.writeFile("client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+login+";\n"),
	}
	r.launch(1, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "delegation.token.secret.key=secret",
		"listener.name.plaintext.plain.sasl.jaas.config="+login+` user_admin="secret";`)
	create := func() (hmac []byte, _ error) {
		resp, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(r.ctx, r.first())
		if err != nil {
			return nil, err
		}
		return resp.HMAC, kerr.ErrorForCode(resp.ErrorCode)
	}
	r.build("create all", func() {
		inParallel(r.n, func(int) error {
			_, err := create()
			return err
		})
	})
	r.change("create and expire one", func(int) {
		req := &kmsg.ExpireDelegationTokenRequest{HMAC: get(create()), ExpiryPeriodMillis: -1}
		mustCode(get(req.RequestWith(r.ctx, r.first())).ErrorCode)
	})
	r.toolRow("delegation-tokens --describe")
	r.startRow(func() {})
}

func tlsConnections(r *run) {
	r.toolFlags = []string{"--command-config", get(r.cluster.UseTLS())}
	r.launch(1)
	connect := func() *kgo.Client {
		client := r.newClient(r.cluster)
		get(beside.Metadata(r.ctx, client.SeedBrokers()[0]))
		return client
	}
	r.build("connect all", func() {
		for range r.n {
			connect()
		}
	})
	r.change("one more connects and leaves", func(int) { connect().Close() })
	r.change("a broker setting", func(i int) { r.alter("", fmt.Sprint("max.connections=", 10_000+i)) })
	r.userRow()
	r.monitoringRows()
}
