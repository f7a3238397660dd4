package enginetest

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stackato/stackato/services/engine"
)

// copies makes a copy, changes the data, and restores it into another instance.
func (p *promises) copies(t *testing.T, repository string, store []string) {
	ctx := deadline(t, 3*time.Minute)
	c := p.open(t, p.creds)
	for n, text := range []string{"1", "ü 'quoted' \"twice\" \\ \n a line", strings.Repeat("long ", 10000), ""} {
		put(t, c, n+1, text)
	}
	texts := func(c Client) map[int]string {
		t.Helper()
		all, err := c.(Reader).Texts(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	want := texts(c)
	disk := t.TempDir()
	if err := os.Chmod(disk, 0o777); err != nil {
		t.Fatal(err)
	}
	o := p.Engine.Describe()
	copied := engine.Copy{
		Offering: o.Name, From: p.one, Credentials: p.server.Admin(p.one), CA: p.server.Process.CA, Repository: repository, Store: store, Password: "secret", Keep: 1,
	}
	for range 2 {
		p.server.Copy(engine.Backup, copied, disk)
	}
	put(t, c, 5, "later")

	creds, err := p.Engine.Bind(ctx, p.server.Server, p.two, engine.Binding{ID: binding2, Password: "other1234567890ab"})
	if err != nil {
		t.Fatal(err)
	}
	if clearer, must := p.Engine.(engine.Clearer); must {
		if err := clearer.Clear(ctx, p.server.Server); err != nil {
			t.Fatal(err)
		}
	}
	copied.Credentials = creds
	p.server.Copy(engine.Restore, copied, disk)
	if diff := cmp.Diff(want, texts(p.open(t, creds))); diff != "" || len(want) < 400 {
		t.Errorf("of %d texts (-copied, +restored):\n%.2000s", len(want), diff)
	}
	if store != nil {
		for range 2 { // the next Primary may repeat it
			p.server.Copy(engine.Forget, copied, disk)
		}
	}
}
