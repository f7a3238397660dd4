package memcached

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/stackato/stackato/services/engine"
)

// conn speaks memcached's binary protocol, the only one with SASL.
type conn struct{ net.Conn }

// Commands.
const (
	opSet  = 0x01
	opStat = 0x10
	opAuth = 0x21
)

// dial connects and logs in.
func dial(ctx context.Context, s engine.Server, user, password string) (c conn, err error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
	if err != nil {
		return c, fmt.Errorf("memcached: %w", err)
	}
	if !s.Unencrypted {
		nc = tls.Client(nc, s.Config())
	}
	c = conn{nc}
	end, ok := ctx.Deadline()
	if !ok {
		end = time.Now().Add(time.Minute)
	}
	err = c.SetDeadline(end)
	if err == nil {
		_, _, err = c.ask(opAuth, nil, "PLAIN", "\x00"+user+"\x00"+password)
	}
	if err != nil {
		return c, errors.Join(err, c.Close())
	}
	return c, nil
}

// ask sends a command and reads one answer.
func (c conn) ask(op byte, extras []byte, key, value string) (string, string, error) {
	head := make([]byte, 24, 24+len(extras)+len(key)+len(value))
	head[0], head[1], head[4] = 0x80, op, byte(len(extras))
	binary.BigEndian.PutUint16(head[2:], uint16(len(key)))
	binary.BigEndian.PutUint32(head[8:], uint32(len(extras)+len(key)+len(value)))
	if _, err := c.Write(append(append(append(head, extras...), key...), value...)); err != nil {
		return "", "", fmt.Errorf("memcached: %w", err)
	}
	return c.answer()
}

func (c conn) answer() (key, value string, err error) {
	var head [24]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return "", "", fmt.Errorf("memcached: %w", err)
	}
	extras, keyLen := int(head[4]), int(binary.BigEndian.Uint16(head[2:]))
	size := int(binary.BigEndian.Uint32(head[8:]))
	if head[0] != 0x81 || size > 2<<20 || extras+keyLen > size {
		return "", "", errors.New("memcached: this is not its binary protocol")
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(c, body); err != nil {
		return "", "", fmt.Errorf("memcached: %w", err)
	}
	key, value = string(body[extras:extras+keyLen]), string(body[extras+keyLen:])
	if status := binary.BigEndian.Uint16(head[6:]); status != 0 {
		return "", "", fmt.Errorf("memcached: %s (status %d)", value, status)
	}
	return key, value, nil
}

// stats asks for all statistics, which come one by one.
func (c conn) stats() (map[string]string, error) {
	all := map[string]string{}
	key, value, err := c.ask(opStat, nil, "", "")
	for err == nil && key != "" {
		all[key] = value
		key, value, err = c.answer()
	}
	return all, err
}
