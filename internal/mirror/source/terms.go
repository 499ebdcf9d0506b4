package source

// terms are the words with which errors name the cluster and its reader.
type terms struct{ cluster, broker, reader, connector string }

func termsOf(o Options) terms {
	if o.IsBackup {
		return terms{cluster: "the cluster", broker: "broker", reader: "backup", connector: "the backup reaches"}
	}
	return terms{cluster: "the source", broker: "source broker", reader: "mirror", connector: "the destination's brokers reach"}
}
