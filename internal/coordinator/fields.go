package coordinator

// ListField converts a list for a field of a record or a response. The result is never nil, because
// nil would be encoded as null.
func ListField[A, B any](list []A, convert func(A) B) []B {
	out := make([]B, len(list))
	for i, a := range list {
		out[i] = convert(a)
	}
	return out
}

// StringOrEmpty returns the value of a nullable string field, or "" if it is null.
func StringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
