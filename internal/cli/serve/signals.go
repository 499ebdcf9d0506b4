package serve

import (
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
)

// shutdownSignals are the signals that start a clean shutdown. SIGHUP is one unless the process
// was started with it ignored, as under nohup.
func shutdownSignals() []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// surviveSignals keeps the process running where a JVM would, until stop is called: SIGQUIT writes
// the stacks of all goroutines to out, and a log pipe without a reader only loses the lines.
func surviveSignals(out io.Writer) (stop func()) {
	signal.Ignore(syscall.SIGPIPE)
	quit := make(chan os.Signal, 1)
	signal.Notify(quit, syscall.SIGQUIT)
	go func() {
		for range quit {
			_ = pprof.Lookup("goroutine").WriteTo(out, 2) // there is nowhere else to report a failure
		}
	}()
	return func() {
		signal.Stop(quit)
		close(quit)
	}
}

// awaitShutdown returns when the shutdown is done, at a fault, or at a second signal. SIGHUP does
// not count as one: a closing terminal and its shell send one each.
func awaitShutdown(done <-chan struct{}, faults <-chan error, signals <-chan os.Signal) error {
	for {
		select {
		case <-done:
			return nil
		case err := <-faults:
			return err
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return nil
			}
		}
	}
}
