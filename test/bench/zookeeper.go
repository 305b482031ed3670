package main

import (
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/zktest"
)

const curatorClassPath = "/usr/share/java/curator-recipes.jar:" + zktest.ClassPath

// startZooKeeper starts a standalone server that syncs to the disk. In an ensemble, the result
// would depend on which client had chosen the leader.
func (r *runner) startZooKeeper() *zktest.Server {
	return zktest.Config{Production: true}.Start(r.owner(), 1)[0]
}

func zooKeeperSetting(addr string) string { return "LOCKSIDECAR_ZOOKEEPER_ADDRS=" + addr }

func startZooKeeperBackend(r *runner) backend {
	server := r.startZooKeeper()
	proxy := r.startCountingProxy(server.Addr())
	return backend{
		settings:   []string{zooKeeperSetting(server.Addr())},
		proxied:    []string{zooKeeperSetting(proxy.addr)},
		bytes:      proxy.traffic,
		cpuSeconds: func() float64 { return must(cpuClock(server.PID())) },
	}
}

// startCurators starts n JVMs that serve InterProcessMutex.
func (r *runner) startCurators(n int, server *zktest.Server) (all []*process) {
	classes := r.owner().TempDir()
	r.run("javac", "-cp", curatorClassPath, "-d", classes, "curator/CuratorServer.java")
	for range n {
		addr := freeAddr()
		args := []string{"-cp", classes + ":" + curatorClassPath, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "CuratorServer", server.Addr(), portOf(addr)}
		all = append(all, r.start(&process{addr: addr, admin: addr}, nil, "java", args...))
	}
	return all
}

// warmUp runs workers until a JVM has compiled the code that they use most.
func (r *runner) warmUp(workers []worker) {
	w := r.startWorkers(workers, 0, 0)
	time.Sleep(7 * r.interval())
	w.stop()
}

// zooKeeper compares the Go client's bound locks with Curator. Each side has two processes,
// because each further JVM would need its own warm-up.
func zooKeeper(r *runner) []result {
	const processes, workers = 2, 8

	server := r.startZooKeeper()
	sidecars := r.startSidecars(processes+1, "", zooKeeperSetting(server.Addr()))
	curators := r.startCurators(processes+1, server)
	idle, idleCurator := sidecars[processes], curators[processes]

	queue := r.libraryWorkers(sidecars[:processes], "queue", workers)
	var curatorQueue, separate []worker
	for i := range workers {
		curatorQueue = append(curatorQueue, r.rawWorker(curators[i%processes], "queue"))
		separate = append(separate, r.rawWorker(curators[i%processes], fmt.Sprint("own-", i)))
	}

	// The JVMs compile the code of free locks and of waiters, and the server that of both clients.
	r.warmUp(separate)
	r.warmUp(curatorQueue)
	r.warmUp(queue)

	one := r.compare(7, r.p50Of(queue[:1]), r.p50Of(curatorQueue[:1]))
	handover := r.compare(5, r.handoverOf(queue), r.handoverOf(curatorQueue))

	memory := idle.idleMemory("ZooKeeper, anonymous memory, idle")
	jvm, _ := idleCurator.memoryMiB()
	memory.baseline = fmt.Sprintf("a JVM with Curator: %.0f MiB", jvm)

	const baseline = "InterProcessMutex behind HTTP"
	return []result{
		one.result("ZooKeeper, bound cycle, p50", baseline, seconds).atMost(maxCuratorCycle),
		handover.result(fmt.Sprintf("ZooKeeper, handover among %d workers, p50", workers), baseline, seconds).atMost(maxCuratorHandover).in(sharedKey),
		memory,
	}
}
