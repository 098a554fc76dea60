// The service that both systems run. It answers "PID VERSION GREETING", after 20 ms for /work and at
// once for other paths; /large adds 64 KiB. Version "bad" answers every request with 503. On SIGTERM,
// it finishes the requests in progress and exits.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	version := os.Getenv("VERSION")
	body := []byte(fmt.Sprint(os.Getpid(), " ", version, " ", os.Getenv("GREETING")))
	padding := make([]byte, 64*1024)
	handle := func(response http.ResponseWriter, request *http.Request) {
		if version == "bad" {
			response.WriteHeader(http.StatusServiceUnavailable)
		} else if request.URL.Path == "/work" {
			time.Sleep(20 * time.Millisecond)
		}
		response.Write(body)
		if request.URL.Path == "/large" {
			response.Write(padding)
		}
	}
	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT0"), Handler: http.HandlerFunc(handle)}
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-terminated.Done()
	server.Shutdown(context.Background())
}
