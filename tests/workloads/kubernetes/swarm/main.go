// Uses libkv as classic Swarm does: for the discovery of nodes, and for the election of a manager.
// The arguments are ZooKeeper addresses.
package main

import (
	"fmt"
	"os"

	"github.com/docker/libkv"
	"github.com/docker/libkv/store"
	"github.com/docker/libkv/store/zookeeper"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func connect() store.Store {
	return must(libkv.NewStore(store.ZK, os.Args[1:], nil))
}

func main() {
	zookeeper.Register()
	manager, node, standby := connect(), connect(), connect()

	check(node.Put("swarm/nodes/one", []byte("one:2375"), &store.WriteOptions{TTL: 60e9}))
	awaitKey(manager, "swarm/nodes/one")
	nodes := must(manager.WatchTree("swarm/nodes", nil))
	fmt.Println("nodes:", len(<-nodes))
	node.Close()
	fmt.Println("nodes after the session of one has ended:", len(<-nodes))

	check(manager.Put("swarm/network", []byte("old"), nil))
	old := must(manager.Get("swarm/network"))
	swapped, _, _ := manager.AtomicPut("swarm/network", []byte("new"), old, nil)
	again, _, _ := standby.AtomicPut("swarm/network", []byte("newer"), old, nil)
	fmt.Printf("swapped: %v, again: %v\n", swapped, again)

	lead := func(client store.Store, name string) {
		must(must(client.NewLock("swarm/leader", &store.LockOptions{Value: []byte(name)})).Lock(nil))
		fmt.Println("leader:", string(must(client.Get("swarm/leader")).Value))
	}
	lead(manager, "first")
	go manager.Close()
	lead(standby, "second")
}

// A read of one session may lag behind a write of another.
func awaitKey(client store.Store, key string) {
	for !must(client.Exists(key)) {
	}
}
