package balance

// evenDirs evens out the open directories of each broker, relative to their capacities. It begins
// with the replicas that the plan copies to the broker anyway.
func (m *model) evenDirs() {
	g := newGauge(len(m.dirs))
	uneven, found := make([]bool, len(m.brokers)), false
	for b := range int32(len(m.brokers)) {
		if br := &m.brokers[b]; br.member && len(br.Dirs) > 1 {
			m.setDirShares(&g, b)
			uneven[b] = m.anyDir(b, func(d int32) bool { return g.over(d) || g.under(d) })
			found = found || uneven[b]
		}
	}
	if !found {
		return
	}
	outside := func(d int32, sign float64) bool { return sign*g.excess(d) > g.aim(d) }
	pass := func(order direction, accept func(p *part, s slot, to int32) bool) {
		for i := range m.parts {
			if order == smallestFirst {
				i = len(m.parts) - 1 - i
			}
			p := &m.parts[i]
			for j, s := range m.slotsOf(p) {
				if !uneven[s.broker] || !p.movable || p.size == 0 || s.dir == UnknownDir || !m.dirs[s.dir].open() {
					continue
				}
				to := m.emptiestDir(&g, s.broker, func(d int32) bool {
					return d != s.dir && accept(p, s, d) && m.fits(d, p.size, s.dir)
				})
				if to != UnknownDir {
					g.load[s.dir], g.load[to] = g.load[s.dir]-p.size, g.load[to]+p.size
					m.move(p, j, slot{broker: s.broker, dir: to}, ReasonDirs)
				}
			}
		}
	}
	// Only a directory outside its slack starts moves, so that the next round finds nothing to do.
	active := make([]bool, len(m.dirs))
	for d := range int32(len(m.dirs)) {
		active[d] = g.over(d) || g.under(d)
	}
	direct := func(p *part, s slot, to int32) bool {
		return (active[s.dir] && outside(s.dir, 1) || active[to] && outside(to, -1)) &&
			g.direct(s.dir, -1, p.size) && g.direct(to, 1, p.size)
	}
	pass(largestFirst, func(p *part, s slot, to int32) bool {
		home, was := m.home(p, s.broker)
		return (!was || home != s) && direct(p, s, to)
	})
	pass(largestFirst, direct)
	pass(smallestFirst, func(p *part, s slot, to int32) bool {
		return g.improves(s.dir, to, p.size) && g.excess(s.dir)-g.excess(to) > minDirGap*float64(p.size)
	})
}

// minDirGap is how far apart two directories must be for a log to move, as a multiple of its size. At 1, the
// move would only swap their roles, and logs of similar size that keep growing would go back and forth.
const minDirGap = 1.25

func (m *model) setDirShares(g *gauge, b int32) {
	var bytes, weight float64
	for _, d := range m.dirsOf(b) {
		if d.open() {
			bytes, weight = bytes+float64(d.bytes), weight+d.weight
		}
	}
	for i, d := range m.dirsOf(b) {
		if at := int(m.brokers[b].firstDir) + i; d.open() {
			g.load[at], g.share[at] = d.bytes, bytes*d.weight/weight
			g.slack[at] = max(m.Tolerance*g.share[at], float64(m.MinBytes), 1)
		}
	}
}

func (m *model) anyDir(b int32, is func(d int32) bool) bool {
	for i, d := range m.dirsOf(b) {
		if d.open() && is(m.brokers[b].firstDir+int32(i)) {
			return true
		}
	}
	return false
}

// emptiestDir returns the emptiest open directory of broker b that accept allows, or UnknownDir.
func (m *model) emptiestDir(g *gauge, b int32, accept func(d int32) bool) int32 {
	best := int32(UnknownDir)
	for i, d := range m.dirsOf(b) {
		at := m.brokers[b].firstDir + int32(i)
		if d.open() && (best == UnknownDir || g.level(at, 0) < g.level(best, 0)) && accept(at) {
			best = at
		}
	}
	return best
}
