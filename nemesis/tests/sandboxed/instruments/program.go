// Usage: program DIRECTORY IP PORT. See ../instruments.rs.
package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"
)

func require(condition bool, description string) {
	if !condition {
		panic(description)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	before := time.Now().Unix()
	var value syscall.Timeval
	check(syscall.Gettimeofday(&value))
	require(before <= value.Sec && value.Sec <= time.Now().Unix(), "the clocks differ")
	fmt.Println("clocks agree")

	began := time.Now()
	<-time.After(20 * time.Millisecond)
	require(time.Since(began) >= 20*time.Millisecond, "the wait ended early")
	fmt.Println("wait timed out on time")

	check(os.Chdir(os.Args[1]))
	file, err := os.Create("new")
	check(err)
	_, err = file.WriteString("hello")
	check(err)
	check(file.Sync())
	check(os.Rename("new", "file"))
	status, err := os.Stat("file")
	check(err)
	modified := status.ModTime().Unix()
	require(before <= modified && modified <= time.Now().Unix(), "the file's time is wrong")
	fmt.Printf("file has %d bytes and a current time\n", status.Size())

	stream, err := net.Dial("tcp", net.JoinHostPort(os.Args[2], os.Args[3]))
	check(err)
	_, err = stream.Write([]byte("ping"))
	check(err)
	reply := make([]byte, 4)
	_, err = io.ReadFull(stream, reply)
	check(err)
	fmt.Printf("server sent %s\n", reply)

	child := exec.Command("sh", "-c", "exit 7")
	require(child.Run() != nil, "the child succeeded")
	fmt.Printf("child exited with %d\n", child.ProcessState.ExitCode())
}
