package membership

import "github.com/ottla-io/ottla/internal/coordinator"

// Map is coordinator.ListField.
func Map[A, B any](list []A, convert func(A) B) []B { return coordinator.ListField(list, convert) }

// Text is coordinator.StringOrEmpty.
func Text(s *string) string { return coordinator.StringOrEmpty(s) }
