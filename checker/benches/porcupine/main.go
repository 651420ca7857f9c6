// Gives the same generated histories to two checkers, and prints their CPU time and peak memory.
//
//	compare keys|edn|cells PEER ORDEAL
//	compare write KIND KEYS CLIENTS OPERATIONS valid|invalid FILE.jsonl|FILE.edn
//
// ../README.md describes the interface of PEER.
package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"syscall"
)

const (
	// The limits on the CPU time of one check, in seconds.
	cellSecondsMax = 5
	keysSecondsMax = 120
	// The number of times that each checker gets a history with many keys.
	rounds = 3
)

var validities = []string{"valid", "invalid"}

// The outcome of one check.
type measurement struct {
	// "valid", "invalid", or the reason that there is no verdict.
	verdict   string
	seconds   float64
	megabytes float64
}

func (m measurement) isDecided() bool { return m.verdict == "valid" || m.verdict == "invalid" }

func (m measurement) String() string {
	if !m.isDecided() {
		return m.verdict
	}
	return fmt.Sprintf("%.2f s %.0f MB", m.seconds, m.megabytes)
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// The two commands, and the file that they check.
type comparison struct {
	peer, ordeal []string
	path         string
	// The histories on which a checker returned the wrong verdict.
	wrong []string
}

// prepare writes a history to the file. Another process does that, because a child process inherits
// the peak memory of its parent.
func (c *comparison) prepare(w workload, clients, count int, validity string) {
	program, err := os.Executable()
	exitOn(err)
	command := exec.Command(program, "write", w.kind, strconv.Itoa(w.keys), strconv.Itoa(clients),
		strconv.Itoa(count), validity, c.path)
	command.Stderr = os.Stderr
	exitOn(command.Run())
}

// measure runs a checker on the file, which has the given validity.
func (c *comparison) measure(checker []string, secondsMax int, validity, name string) measurement {
	limited := []string{"-c", fmt.Sprintf(`ulimit -t %d; exec "$@"`, secondsMax), "sh"}
	command := exec.Command("sh", append(append(limited, checker...), c.path)...)
	output, err := command.CombinedOutput()
	state := command.ProcessState
	if state == nil {
		exitOn(err)
	}
	seconds := (state.UserTime() + state.SystemTime()).Seconds()
	verdict := map[int]string{0: "valid", 1: "invalid", 2: "unknown"}[state.ExitCode()]
	if state.ExitCode() == -1 && seconds > 0.9*float64(secondsMax) {
		verdict = "time"
	}
	if verdict == "" {
		exitOn(fmt.Errorf("%s failed on %s with %s: %s", checker[0], name, state, output))
	}
	m := measurement{verdict, seconds, float64(state.SysUsage().(*syscall.Rusage).Maxrss) / 1024}
	if m.isDecided() && verdict != validity {
		c.wrong = append(c.wrong, checker[0]+" on "+name)
	}
	return m
}

func median(all []measurement) measurement {
	sort.Slice(all, func(i, j int) bool { return all[i].seconds < all[j].seconds })
	return all[len(all)/2]
}

// keys compares the checkers on 100 registers. They take turns, so that other load affects both.
func (c *comparison) keys() {
	fmt.Println("| values | history | operations | peer | ordeal | ratio |\n|---|---|---|---|---|---|")
	for _, w := range []workload{{"5", "few", 100}, {"distinct", "distinct", 100}} {
		for _, validity := range validities {
			for _, count := range []int{100000, 1000000} {
				c.prepare(w, 10, count, validity)
				name := fmt.Sprintf("%s | %s | %d", w.name, validity, count)
				var theirs, ours []measurement
				for round := 0; round < rounds; round++ {
					theirs = append(theirs, c.measure(c.peer, keysSecondsMax, validity, name))
					ours = append(ours, c.measure(c.ordeal, keysSecondsMax, validity, name))
				}
				peer, ordeal := median(theirs), median(ours)
				fmt.Printf("| %s | %v | %v | %.2f |\n", name, peer, ordeal, ordeal.seconds/peer.seconds)
			}
		}
	}
}

// The results of all cells so far.
type totals struct {
	// The peer's time divided by ordeal's, for slow cells and for long histories.
	slow, long                 []float64
	both, onlyOrdeal, onlyPeer int
}

func (t *totals) add(count int, theirs, ours measurement) {
	switch {
	case theirs.isDecided() && ours.isDecided():
		t.both++
		if theirs.seconds > 0.05 {
			t.slow = append(t.slow, theirs.seconds/ours.seconds)
		}
	case ours.isDecided():
		t.onlyOrdeal++
		theirs.seconds = cellSecondsMax
	case theirs.isDecided():
		t.onlyPeer++
	}
	if ours.isDecided() && count >= 10000 {
		t.long = append(t.long, theirs.seconds/ours.seconds)
	}
}

func (t *totals) print() {
	sort.Float64s(t.slow)
	sort.Float64s(t.long)
	fmt.Printf("\nBoth decide %d cells, only ordeal %d, and only the peer %d.\n",
		t.both, t.onlyOrdeal, t.onlyPeer)
	if len(t.slow) > 0 {
		fmt.Printf("If the peer takes more than 0.05 s, ordeal is at least %.2f times as fast.\n",
			t.slow[0])
	}
	if len(t.long) > 0 {
		fmt.Printf("From 10000 operations on, the median ratio is %.0f.\n", t.long[len(t.long)/2])
	}
}

// cells compares the checkers on few keys with many concurrent operations.
func (c *comparison) cells() {
	counts := []int{50, 1000, 10000, 100000}
	fmt.Print("| object | history | clients |")
	for _, count := range counts {
		fmt.Printf(" %d operations |", count)
	}
	fmt.Println("\n|---|---|---|" + strings.Repeat("---|", len(counts)))
	var all totals
	for _, w := range []workload{
		{"register, 5 values", "few", 0},
		{"register, distinct values", "distinct", 0},
		{"kv, 10 keys", "kv", 10},
	} {
		for _, validity := range validities {
			for _, clients := range []int{5, 10, 20, 50} {
				row := fmt.Sprintf("%s | %s | %d", w.name, validity, clients)
				fmt.Printf("| %s |", row)
				isFeasible := true
				for _, count := range counts {
					c.prepare(w, clients, count, validity)
					name, theirs := fmt.Sprintf("%s | %d", row, count), measurement{verdict: "–"}
					// If the peer cannot decide a history, it cannot decide a longer one.
					if isFeasible {
						theirs = c.measure(c.peer, cellSecondsMax, validity, name)
						isFeasible = theirs.isDecided()
					}
					ours := c.measure(c.ordeal, cellSecondsMax, validity, name)
					fmt.Printf(" %v / %v |", theirs, ours)
					all.add(count, theirs, ours)
				}
				fmt.Println()
			}
		}
	}
	all.print()
}

func number(text string) int {
	number, err := strconv.Atoi(text)
	exitOn(err)
	return number
}

func main() {
	arguments := os.Args[1:]
	tables := map[string]func(*comparison){
		"keys": (*comparison).keys, "edn": (*comparison).keys, "cells": (*comparison).cells,
	}
	switch {
	case len(arguments) == 3 && tables[arguments[0]] != nil:
		extension := "jsonl"
		if arguments[0] == "edn" {
			extension = "edn"
		}
		c := comparison{
			peer:   []string{arguments[1]},
			ordeal: []string{arguments[2], "check"},
			path:   filepath.Join(os.TempDir(), fmt.Sprintf("history-%d.%s", os.Getpid(), extension)),
		}
		tables[arguments[0]](&c)
		exitOn(os.Remove(c.path))
		if len(c.wrong) > 0 {
			exitOn(fmt.Errorf("wrong verdicts:\n%s", strings.Join(c.wrong, "\n")))
		}
	case len(arguments) == 7 && arguments[0] == "write":
		w := workload{kind: arguments[1], keys: number(arguments[2])}
		file, err := os.Create(arguments[6])
		exitOn(err)
		out, lines := bufio.NewWriter(file), w.jsonLines
		if filepath.Ext(arguments[6]) == ".edn" {
			lines = w.ednLines
		}
		isInvalid := arguments[5] == "invalid"
		write(out, w.generate(number(arguments[3]), number(arguments[4]), isInvalid), lines)
		exitOn(out.Flush())
		exitOn(file.Close())
	default:
		exitOn(fmt.Errorf("usage: compare keys|edn|cells PEER ORDEAL"))
	}
}
