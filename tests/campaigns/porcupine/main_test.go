package main

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestModel(t *testing.T) {
	appendToBoth := []step{{Command: "append", Value: "a"}, {Command: "append", Key: 1, Value: "a"}}
	readBoth := []step{{Command: "range"}, {Command: "range", Key: 1}}
	acknowledged := call{Steps: appendToBoth, Results: []string{"1", "1"}}
	unknown := call{Steps: appendToBoth}
	read := func(lists ...string) call { return call{Steps: readBoth, Results: lists} }
	appendB := call{Steps: []step{{Command: "append", Value: "b"}}, Results: []string{"2"}}
	pop := func(command string, results ...string) call {
		return call{Steps: []step{{Command: command}}, Results: results}
	}
	for _, test := range []struct {
		name  string
		legal bool
		calls []call // Each ends before the next starts.
	}{
		{"acknowledged write is read", true, []call{acknowledged, read("a", "a")}},
		{"acknowledged write is lost", false, []call{acknowledged, read("", "")}},
		{"unknown write has no effect", true, []call{unknown, read("", "")}},
		{"unknown write takes effect late", true, []call{unknown, read("", ""), read("a", "a")}},
		{"unknown write takes effect early", false, []call{read("a", "a"), unknown}},
		{"unknown write takes effect twice", false, []call{unknown, read("a a", "a a")}},
		{"unknown write takes effect partly", false, []call{unknown, read("a", "")}},
		{"unknown write is undone", false, []call{unknown, read("a", "a"), read("", "")}},
		{"lpop takes the first", true, []call{acknowledged, appendB, pop("lpop", "a"), read("b", "a")}},
		{"rpop takes the last", true, []call{acknowledged, appendB, pop("rpop", "b"), read("a", "a")}},
		{"pops find an empty list", true, []call{pop("lpop", ""), pop("rpop", "")}},
		{"popped element returns", false, []call{acknowledged, pop("lpop", "a"), read("a", "a")}},
		{"unknown pop loses its element", true, []call{acknowledged, pop("rpop"), read("", "a")}},
	} {
		var history []porcupine.Operation
		for i, c := range test.calls {
			c.Start, c.End = int64(2*i), int64(2*i+1)
			history = append(history, toOperation(c))
		}
		if porcupine.CheckOperations(model, history) != test.legal {
			t.Errorf("%s: expected legal to be %v", test.name, test.legal)
		}
	}
}
