package state

import (
	"context"
	"errors"

	"github.com/hashicorp/go-memdb"

	"github.com/stackato/stackato/wire/rpcerr"
)

// A command in the log means the same on every controller, whatever version of
// Stackato each one runs. Where a new version changes what existing commands
// do, it asks for a rule: the rule holds for the commands that stand in the log
// after cf.rules.adopt, and the leader lets that into the log only when every
// controller knows it.

// ruleBounds (1) bounds what one tenant can fill the state with: the audit
// trail has a size in bytes and is shared out fairly, merged metadata have a
// limit, equal environments of revisions are kept once, and tasks and
// deployments that have ended keep none.
const ruleBounds = 1

// ruleSharedNames (2) makes the name of a shared service instance unique in every space that sees it.
const ruleSharedNames = 2

// newestRule is the last of them. Version N of cf.rules.adopt adopts rule N and those before it.
const newestRule = ruleSharedNames

// rules is the only row of its table.
type rules struct {
	Key    string `json:"key"`
	Newest int    `json:"newest"`
}

var rulesTable = newTable[rules]("cf_rules",
	&memdb.IndexSchema{Name: "id", Unique: true, Indexer: &memdb.StringFieldIndex{Field: "Key"}})

// follows reports whether a rule has been adopted.
func (tx *Tx) follows(rule int) bool {
	r, _ := rulesTable.get(tx, "id", "rules")
	return r.Newest >= rule
}

var (
	_          = newCommand("cf.rules.adopt", ruleBounds, adopt(ruleBounds)) // logs may hold it
	adoptRules = newCommand("cf.rules.adopt", newestRule, adopt(newestRule))
)

func adopt(rule int) func(*Tx, none) (none, error) {
	return func(tx *Tx, _ none) (none, error) {
		if !tx.follows(rule) {
			rulesTable.put(tx, rules{"rules", rule})
		}
		return none{}, nil
	}
}

// AdoptRules lets the newest rules hold. The Primary calls it now and then:
// while some controller runs a version that does not know them, nothing
// happens.
func (s *Store) AdoptRules(ctx context.Context) error {
	if r, _ := rulesTable.get(s.Local(), "id", "rules"); r.Newest >= newestRule {
		return nil
	}
	_, err := adoptRules.Do(ctx, s, none{})
	if errors.Is(err, rpcerr.UnsupportedVersion) {
		return nil
	}
	return err
}
