// Command webservice is the example of docs/guides/web-service.md. Authors submit articles and watch
// their progress, and an editor approves them by a mailed link.
//
//	USERS=ann:secret,editor:secret go run ./docs/examples/webservice
//
// It embeds its node, unless FANFOLD_ADDR names a cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/embedded"
)

func main() {
	listen := flag.String("listen", "localhost:8080", "address to listen on")
	url := flag.String("url", "http://localhost:8080", "public URL of the service, for the links in its mail")
	dir := flag.String("dir", "webservice-data", "directory for the node and the mail")
	flag.Parse()
	s := &service{url: *url, mail: mailbox(filepath.Join(*dir, "mail")), users: os.Getenv("USERS")}
	if s.users == "" {
		log.Fatal("nobody could log in: set USERS to NAME:PASSWORD,...")
	}
	if err := s.run(*listen, filepath.Join(*dir, "node")); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

// service holds what the tasks and the HTTP handlers depend on.
type service struct {
	url   string
	mail  mailbox
	users string // name:password,...
}

func (s *service) run(address, dir string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	_, connect := os.LookupEnv("FANFOLD_ADDR")
	node, err := embedded.Open(dir, embedded.Config{Connect: connect, Client: sdk.FromEnv()})
	if err != nil {
		return err
	}
	defer node.Close()

	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	log.Printf("listening on http://%s", listener.Addr())
	server := &http.Server{Handler: s.routes(ctx, node), ReadHeaderTimeout: 10 * time.Second}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	defer shutDown(server)

	if err := schedule(ctx, node.Client()); err != nil {
		return err
	}
	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
	worker.Register(Review.Bind(s.review), Digest.Bind(s.digest))
	return worker.Run(ctx)
}

// shutDown lets the requests in progress finish before the node closes.
func shutDown(server *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		log.Print(err)
	}
}
