#!/bin/bash
# mesos-go 0.0.11 follows a standby's redirect to the leading master and subscribes there. It sends all later calls to the
# standby again, and treats their redirects as errors. A scheduler that was given a standby's address can never accept an offer.
#
# Observed with two stub servers that respond like masters:
#   SUBSCRIBE asked [standby leader], failed: false
#   REVIVE asked [standby], failed: true
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
cat > main.go <<'END'
package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/httpcli"
	"github.com/mesos/mesos-go/api/v1/lib/httpcli/httpsched"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler/calls"
)

func main() {
	var asked []string
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, "leader")
		if r.Header.Get("Mesos-Stream-Id") != "" {
			w.WriteHeader(202)
			return
		}
		w.Header().Set("Content-Type", "application/x-protobuf")
		w.Header().Set("Mesos-Stream-Id", "1")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	standby := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, "standby")
		w.Header().Set("Location", "//"+leader.Listener.Addr().String()+r.URL.Path)
		w.WriteHeader(307)
	}))
	caller := httpsched.NewCaller(httpcli.New(httpcli.Endpoint(standby.URL + "/api/v1/scheduler")))
	subscribe := calls.Subscribe(&mesos.FrameworkInfo{User: "me", Name: "a"})
	for _, call := range []*scheduler.Call{subscribe, calls.Revive().With(calls.Framework("a"))} {
		asked = nil
		_, err := caller.Call(context.Background(), call)
		fmt.Printf("%v asked %v, failed: %v\n", call.Type, asked, err != nil)
	}
}
END
go mod init finding
go get github.com/mesos/mesos-go/api/v1/lib/httpcli/httpsched@v0.0.11 github.com/gogo/protobuf@v1.3.2
go run . | tee seen
grep -qF 'SUBSCRIBE asked [standby leader], failed: false' seen
grep -qF 'REVIVE asked [standby], failed: true' seen
