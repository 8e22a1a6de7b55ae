// Package launch runs real processes for tests. It builds programs, reserves ports, and starts,
// freezes and kills processes:
//
//	kv, addr := launch.Build(t, "../../examples/kv"), launch.Addr(t)
//	n1 := launch.Start(t, "n1", exec.Command(kv, "member", "--addr", addr))
//	n1.AwaitLog("became leader")
//	n1.Kill()
//
// When a test ends, its processes are killed. If the test has failed, the end of their logs is printed. A test that
// needs a signal which the system lacks is skipped at that point.
package launch
