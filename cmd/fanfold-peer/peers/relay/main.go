//go:build linux

// Command relay forwards TCP connections to an address, and adds 1 ms to each round trip. It prints
// the loopback address on which it listens, and runs until it is interrupted.
//
//	relay 127.0.0.1:5432
//
// Linux could delay the packets itself, but only for root, and only if the kernel has netem.
package main

import (
	"bytes"
	"fmt"
	"log"
	"net"
	"os"
	"time"
)

// delay is added in each direction.
const delay = 500 * time.Microsecond

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: relay HOST:PORT")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(listener.Addr())
	for {
		client, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go relay(client, os.Args[1])
	}
}

func relay(client net.Conn, target string) {
	server, err := net.Dial("tcp", target)
	if err != nil { // the server is starting or stopping, and its client will retry
		client.Close()
		return
	}
	go forward(client, server)
	forward(server, client)
}

// chunk is the data of one read.
type chunk struct {
	data []byte
	due  time.Time
}

// forward copies one direction, and closes its destination at the end. Reading goes on while
// earlier chunks wait, so that the delay does not limit the bandwidth.
func forward(from, to net.Conn) {
	defer to.Close()
	timer, err := newTimer()
	if err != nil {
		log.Fatal(err)
	}
	defer timer.close()
	chunks := make(chan chunk, 256)
	go read(from, chunks)
	for c := range chunks {
		if err := timer.sleepUntil(c.due); err != nil {
			log.Fatal(err)
		}
		if _, err := to.Write(c.data); err != nil {
			from.Close() // which ends read, and so this loop
		}
	}
}

func read(from net.Conn, chunks chan<- chunk) {
	defer close(chunks)
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{data: bytes.Clone(buffer[:n]), due: time.Now().Add(delay)}
	}
}
