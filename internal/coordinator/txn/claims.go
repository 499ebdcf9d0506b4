package txn

import "github.com/ottla-io/ottla/internal/coordinator"

// Claim says that a producer id has an open transaction in a partition.
type Claim struct {
	ProducerID int64
	Partition
}

// ShardClaims has the claims for which one shard will send markers.
type ShardClaims struct {
	Shard, LeaderEpoch int32
	Claims             []Claim `json:",omitempty"`
}

// ClaimsAmong says which of some claims each active shard has. A shard that is loading is missing from the result.
func (s *Service) ClaimsAmong(wanted []Claim, done func([]ShardClaims)) {
	byProducer := map[int64][]Claim{}
	for _, c := range wanted {
		byProducer[c.ProducerID] = append(byProducer[c.ProducerID], c)
	}
	coordinator.Survey(s.runtime, func(sh *shard) []ShardClaims {
		result := ShardClaims{Shard: sh.rt.Partition(), LeaderEpoch: sh.rt.Epoch()}
		for _, t := range sh.transactions.open() {
			for _, c := range byProducer[t.producer.ID] {
				if t.has(c.Partition) {
					result.Claims = append(result.Claims, c)
				}
			}
		}
		return []ShardClaims{result}
	}, done)
}
