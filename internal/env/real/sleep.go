package real

import "time"

// Sleep implements env.Sleeper.
func (*Env) Sleep(d time.Duration) { time.Sleep(d) }
