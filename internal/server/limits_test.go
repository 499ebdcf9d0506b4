package server

import "testing"

func TestDefaultConnectionLimitFollowsTheMachine(t *testing.T) {
	for resources, want := range map[Resources]int{
		{MemoryBytes: 512 << 20, OpenFiles: 65536}: 8192,
		{MemoryBytes: 512 << 20, OpenFiles: 1024}:  224,
	} {
		s := &Server{opts: Options{Resources: resources}}
		if got := s.connectionLimits(OnBroker, nil).Total.Connections; got != want {
			t.Errorf("%+v allows %d connections, want %d", resources, got, want)
		}
	}
}
