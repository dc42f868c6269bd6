package token

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/base/textfile"
	"ottla/internal/base/vfs"
)

// A keySet has the public keys of those who issue tokens, as a JSON Web Key Set from an address.
// Many goroutines may use it.
type keySet struct {
	url      string
	refresh  time.Duration
	client   *http.Client
	fetching chan struct{} // one token: the right to fetch
	last     atomic.Pointer[fetchedKeys]
}

// fetchedKeys is the state of a keySet after a fetch. It is immutable.
type fetchedKeys struct {
	keys  []issuerKey // of the last fetch that succeeded
	tried time.Time   // when the last fetch ended
	err   error       // of the last fetch
}

// newKeySet returns the keys at an address, which is a URL of http, https or file. The first login
// fetches them, and one login after each time of refresh. The client bounds how long that takes.
func newKeySet(address string, refresh time.Duration, client *http.Client) *keySet {
	k := &keySet{url: address, refresh: refresh, client: client, fetching: make(chan struct{}, 1)}
	k.fetching <- struct{}{}
	k.last.Store(new(fetchedKeys))
	return k
}

const (
	// strangers is how often the keys are fetched because a token names one that is not there.
	// Anybody can make such tokens. A fetch that has failed is repeated as often.
	strangers = 10 * time.Second
	// keySetBytes bounds what is read of a key set.
	keySetBytes = 1 << 20
)

// verify checks the signature of a token, which has exactly one, and returns its payload.
//
// It fetches the keys again if they are old, or if the token's key is missing. Old keys stay valid
// while another login fetches, and after a fetch has failed.
func (k *keySet) verify(ctx context.Context, token *jwt.JSONWebToken) ([]byte, error) {
	before := k.last.Load()
	payload, err := verifySignature(token, before.keys)
	missing := errors.Is(err, errNoKey)
	pause := k.refresh
	if missing {
		pause = strangers
	} else if before.err != nil {
		pause = min(strangers, k.refresh)
	}
	if time.Since(before.tried) < pause {
		return payload, err
	}
	if missing {
		select {
		case <-k.fetching:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	} else {
		select {
		case <-k.fetching:
		default:
			return payload, err
		}
	}
	after := k.fetch(ctx, before)
	if payload, err = verifySignature(token, after.keys); errors.Is(err, errNoKey) && after.err != nil {
		return nil, fmt.Errorf("fetch the keys at sasl.oauthbearer.jwks.endpoint.url: %w", after.err)
	}
	return payload, err
}

// fetch replaces the keys by those at the address, unless another login has replaced before
// meanwhile. The caller has taken the token of k.fetching, and fetch returns it.
func (k *keySet) fetch(ctx context.Context, before *fetchedKeys) *fetchedKeys {
	defer func() { k.fetching <- struct{}{} }()
	if now := k.last.Load(); now != before {
		return now
	}
	var keys []issuerKey
	b, err := k.read(ctx)
	if err == nil {
		keys, err = parseKeySet(b)
	}
	if err != nil {
		keys = before.keys
	}
	after := &fetchedKeys{keys, time.Now(), err}
	k.last.Store(after)
	return after
}

func (k *keySet) read(ctx context.Context) ([]byte, error) {
	if u, err := url.Parse(k.url); err == nil && u.Scheme == "file" {
		text, err := textfile.ReadValue(vfs.PathOfURL(u))
		return []byte(text), err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, keySetBytes))
}
