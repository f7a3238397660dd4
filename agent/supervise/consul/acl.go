package consul

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

// ErrTokenConflict means that a token with this accessor exists with another
// secret.
var ErrTokenConflict = errors.New("a token with this accessor id has another secret")

// EnsureNodeToken gives a node the token it registers itself and its services
// with; services are the names it may use. The caller chose accessor and secret
// (UUIDs). A client agent must not be started before its token exists: Consul
// remembers for 30 s that it does not. Needs acl:write. Several may be at it: the
// controller that a node joins by and the Primary are.
func (c *Client) EnsureNodeToken(ctx context.Context, node, accessor, secret string, services []string) error {
	token := &api.ACLToken{
		AccessorID: accessor, SecretID: secret, Description: "node " + node,
		NodeIdentities: []*api.ACLNodeIdentity{{NodeName: node, Datacenter: datacenter}},
	}
	for _, p := range []*api.ACLPolicy{servicesPolicy(services), nodePolicy(node)} {
		if err := c.ensurePolicy(ctx, p); err != nil {
			return err
		}
		token.Policies = append(token.Policies, &api.ACLTokenPolicyLink{Name: p.Name})
	}
	return c.ensureToken(ctx, token)
}

// servicesPolicy lets a holder register the named services on its node, and
// read every node and service.
func servicesPolicy(services []string) *api.ACLPolicy {
	names := slices.Clone(services)
	slices.Sort(names)
	var b strings.Builder
	for _, n := range slices.Compact(names) {
		fmt.Fprintf(&b, "service %q { policy = \"write\" }\n", n)
	}
	b.WriteString("service_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }\n")
	return &api.ACLPolicy{Name: "stackato-services", Description: "Services of Stackato nodes", Rules: b.String()}
}

// nodePolicy lets a node's token direct its own agent.
func nodePolicy(node string) *api.ACLPolicy {
	return &api.ACLPolicy{Name: "stackato-node-" + node, Description: "Agent of node " + node, Rules: fmt.Sprintf("agent %q { policy = \"write\" }\n", node)}
}

// ensurePolicy makes the policy or changes the one of that name.
func (c *Client) ensurePolicy(ctx context.Context, want *api.ACLPolicy) error {
	return c.Call(ctx, "policy "+want.Name, func(a *api.Client) error {
		have, err := policy(a, want.Name)
		if err != nil {
			return err
		}
		if have == nil {
			_, _, failed := a.ACL().PolicyCreate(want, nil)
			if failed == nil {
				return nil
			}
			if have, err = policy(a, want.Name); err != nil || have == nil {
				return failed
			} // somebody else has just made it
		}
		if have.Description == want.Description && have.Rules == want.Rules {
			return nil
		}
		want.ID = have.ID
		_, _, err = a.ACL().PolicyUpdate(want, nil)
		return err
	})
}

// policy returns the policy with a name, nil if there is none.
func policy(a *api.Client, name string) (*api.ACLPolicy, error) {
	have, _, err := a.ACL().PolicyReadByName(name, nil)
	if err != nil && isNotFound(err) {
		return nil, nil
	}
	return have, err
}

// ensureToken makes the token or changes the rights of the one with that accessor
// id. It returns ErrTokenConflict, and changes nothing, when the secrets differ.
func (c *Client) ensureToken(ctx context.Context, want *api.ACLToken) error {
	return c.Call(ctx, "token "+want.AccessorID, func(a *api.Client) error {
		have, err := token(a, want.AccessorID)
		if err != nil {
			return err
		}
		if have == nil {
			_, _, failed := a.ACL().TokenCreate(want, nil)
			if failed == nil {
				return nil
			}
			if have, err = token(a, want.AccessorID); err != nil || have == nil {
				return failed
			} // somebody else has just made it
		}
		if have.SecretID != want.SecretID {
			return ErrTokenConflict
		}
		if sameRights(have, want) {
			return nil
		}
		_, _, err = a.ACL().TokenUpdate(want, nil)
		return err
	})
}

// token returns the token with an accessor id, nil if there is none.
func token(a *api.Client, accessor string) (*api.ACLToken, error) {
	have, _, err := a.ACL().TokenRead(accessor, nil)
	if err != nil && isNotFound(err) {
		return nil, nil
	}
	return have, err
}

func sameRights(a, b *api.ACLToken) bool {
	return a.Description == b.Description &&
		slices.Equal(policyNames(a), policyNames(b)) &&
		slices.EqualFunc(a.NodeIdentities, b.NodeIdentities, func(x, y *api.ACLNodeIdentity) bool { return *x == *y })
}

func policyNames(t *api.ACLToken) []string {
	var out []string
	for _, p := range t.Policies {
		out = append(out, p.Name)
	}
	slices.Sort(out)
	return out
}

// RemoveNodeToken deletes a node's token and its policy. Absence is no error.
func (c *Client) RemoveNodeToken(ctx context.Context, node, accessor string) error {
	return c.removeToken(ctx, accessor, nodePolicy(node).Name)
}

func (c *Client) removeToken(ctx context.Context, accessor, policyName string) error {
	return c.Call(ctx, "delete token "+accessor, func(a *api.Client) error {
		if _, err := a.ACL().TokenDelete(accessor, nil); err != nil && !isNotFound(err) {
			return err
		}
		p, err := policy(a, policyName)
		if p == nil || err != nil {
			return err
		}
		_, err = a.ACL().PolicyDelete(p.ID, nil)
		return err
	})
}

func isNotFound(err error) bool {
	var se api.StatusError
	if !errors.As(err, &se) {
		return false
	}
	return se.Code == http.StatusNotFound || (se.Code == http.StatusForbidden && strings.Contains(se.Body, "ACL not found"))
}

// groupPrefix is what servers of data services put before the names of their groups.
const groupPrefix = "service/"

func groupPolicy(group string) string { return "stackato-group-" + group }

// GrantGroup lets whoever has the token agree with others, on the named nodes, on who of
// a group leads. The group is the token's accessor.
func (c *Client) GrantGroup(ctx context.Context, group, token string, nodes []string) error {
	rules := fmt.Sprintf("key_prefix \"%s%s/\" { policy = \"write\" }\n", groupPrefix, group)
	for _, n := range slices.Sorted(slices.Values(nodes)) {
		rules += fmt.Sprintf("session %q { policy = \"write\" }\n", n)
	}
	p := &api.ACLPolicy{Name: groupPolicy(group), Description: "Servers of a data service that have the same data", Rules: rules}
	if err := c.ensurePolicy(ctx, p); err != nil {
		return err
	}
	return c.ensureToken(ctx, &api.ACLToken{
		AccessorID: group, SecretID: token, Description: p.Description, Policies: []*api.ACLTokenPolicyLink{{Name: p.Name}},
	})
}

// RevokeGroup takes that back and deletes what the group has written.
func (c *Client) RevokeGroup(ctx context.Context, group string) error {
	if err := c.removeToken(ctx, group, groupPolicy(group)); err != nil {
		return err
	}
	return c.Call(ctx, "delete what a group has written", func(a *api.Client) error {
		_, err := a.KV().DeleteTree(groupPrefix+group+"/", nil)
		return err
	})
}

// ReleaseLeader ends the session with which a member leads its group, if it does and is dead. dead is asked after the
// session was read, so a member that has started again meanwhile keeps its own. Needs the group's token.
func (c *Client) ReleaseLeader(ctx context.Context, group, member string, dead func() bool) error {
	return c.Call(ctx, "end the session of a dead leader", func(a *api.Client) error {
		leader, _, err := a.KV().Get(groupPrefix+group+"/leader", nil)
		if err == nil && leader != nil && string(leader.Value) == member && leader.Session != "" && dead() {
			_, err = a.Session().Destroy(leader.Session, nil)
		}
		return err
	})
}
