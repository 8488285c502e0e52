// Checks a history with Porcupine. It reads one call per line from standard input, and prints one
// verdict per group: "Ok", "Illegal" or "Unknown", which means that the search timed out.
//
//	check VISUALIZATION < history.jsonl
//
// The first illegal group is drawn in the HTML file VISUALIZATION.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeoutPerGroup = 30 * time.Second

// A step is one command on one of the two keys of a group.
type step struct {
	Command  string
	Key      int
	Value    string
	Expected string
}

// A call is a command, a transaction or a script. Its steps take effect atomically.
type call struct {
	Group   string // Calls of different groups share no key.
	Client  int
	Steps   []step
	Results []string // One for each step, or nil if the outcome is unknown.
	Start   int64
	End     int64
}

// The values of a group's keys. A list is its elements joined by spaces. A missing key is empty.
type state [2]string

// apply returns the new value of the step's key, and the reply.
func apply(value string, s step) (string, string) {
	switch s.Command {
	case "get", "range":
		return value, value
	case "set":
		return s.Value, "OK"
	case "swap":
		return s.Value, value
	case "cas":
		if value != s.Expected {
			return value, ""
		}
		return s.Value, "OK"
	case "append":
		list := strings.TrimLeft(value+" "+s.Value, " ")
		return list, strconv.Itoa(strings.Count(list, " ") + 1)
	case "lpop":
		first, rest, _ := strings.Cut(value, " ")
		return rest, first
	case "rpop":
		last := strings.LastIndex(value, " ") + 1
		return strings.TrimRight(value[:last], " "), value[last:]
	}
	panic("unknown command " + s.Command)
}

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, input, output any) (bool, any) {
		values, results := before.(state), output.([]string)
		for i, s := range input.([]step) {
			var reply string
			values[s.Key], reply = apply(values[s.Key], s)
			if results != nil && results[i] != reply {
				return false, before
			}
		}
		return true, values
	},
}

// A call with an unknown outcome never returns and accepts any reply. It can therefore take effect
// at any time after its start. Taking effect after all other calls is the same as having no effect.
func toOperation(c call) porcupine.Operation {
	if c.Results == nil {
		c.End = math.MaxInt64
	}
	return porcupine.Operation{
		ClientId: c.Client, Input: c.Steps, Call: c.Start, Output: c.Results, Return: c.End,
	}
}

func main() {
	groups := map[string][]porcupine.Operation{}
	for decoder := json.NewDecoder(os.Stdin); decoder.More(); {
		var c call
		if err := decoder.Decode(&c); err != nil {
			log.Fatal(err)
		}
		groups[c.Group] = append(groups[c.Group], toOperation(c))
	}
	drawn := false
	for name, history := range groups {
		verdict := porcupine.CheckOperationsTimeout(model, history, timeoutPerGroup)
		fmt.Println(name, verdict)
		if verdict == porcupine.Illegal && !drawn {
			drawn = true
			_, info := porcupine.CheckOperationsVerbose(model, history, timeoutPerGroup)
			if err := porcupine.VisualizePath(model, info, os.Args[1]); err != nil {
				log.Fatal(err)
			}
		}
	}
}
