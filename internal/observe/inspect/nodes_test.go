package inspect

import "testing"

func TestVersionsOrderByTheirNumbers(t *testing.T) {
	ascending := []string{"0.9.0", "0.10.0", "0.10.2-dev", "0.10.10", "2.0", "2.0.1", "10.0.0"}
	for i, earlier := range ascending {
		for _, later := range ascending[i+1:] {
			if CompareVersions(earlier, later) >= 0 || CompareVersions(later, earlier) <= 0 {
				t.Errorf("%s does not come before %s", earlier, later)
			}
		}
	}
}
