package inspect

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestUserlandProxy(t *testing.T) {
	for program, warnings := range map[string]int{"dockerd": 0, "docker-proxy": 1} {
		env := Env{proc: t.TempDir()}
		if err := os.CopyFS(env.proc, fstest.MapFS{"17/comm": {Data: []byte(program + "\n")}}); err != nil {
			t.Fatal(err)
		}
		if found := checkUserlandProxy(env); len(found) != warnings {
			t.Errorf("%s: %v", program, found)
		}
	}
}
