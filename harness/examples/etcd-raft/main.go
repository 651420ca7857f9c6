// Raftkv is a replicated key-value store on etcd's raft library, and its client for ordeal.
package main

import (
	"log"
	"os"
)

func main() {
	var err error
	switch {
	case len(os.Args) > 1 && os.Args[1] == "server":
		err = runServer(os.Args[2:])
	case len(os.Args) == 3 && os.Args[1] == "client":
		err = runClient(os.Args[2])
	default:
		log.Fatal("usage: raftkv server FLAGS | raftkv client HOST:PORT")
	}
	if err != nil {
		log.Fatal(err)
	}
}
