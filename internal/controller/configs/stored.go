package configs

// Stored returns the value that a resource itself has for a key, or "".
func (m *Manager) Stored(res Resource, key string) string {
	value, _ := m.value(res, key)
	return value
}
