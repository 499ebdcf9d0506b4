package servertest

// FormatWith adds arguments to those of Format and FormatByKafka, such as --add-scram.
func (c *Cluster) FormatWith(args ...string) { c.how = append(c.how, args...) }
