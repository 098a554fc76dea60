module mesozoo/tests/workloads/kubernetes/swarm

go 1.27

require github.com/docker/libkv v0.2.1

require (
	github.com/samuel/go-zookeeper v0.0.0-20190923202752-2cc03de413da // indirect
	github.com/stretchr/testify v1.12.1 // indirect
)
