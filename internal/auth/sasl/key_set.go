package sasl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// A KeySet has the public keys of those who issue tokens, as a JSON Web Key Set from an address.
// Many goroutines may use it.
type KeySet struct {
	url      string
	refresh  time.Duration
	client   *http.Client
	fetching chan struct{} // one token: the right to fetch
	mu       struct {
		sync.Mutex
		keys   []jose.JSONWebKey
		tried  time.Time // to fetch them, last
		failed bool      // the last try
	}
}

// NewKeySet returns the keys at an address, which is a URL of http, https or file. The first login
// fetches them, and one login after each time of refresh. The client bounds how long that takes.
func NewKeySet(address string, refresh time.Duration, client *http.Client) *KeySet {
	k := &KeySet{url: address, refresh: refresh, client: client, fetching: make(chan struct{}, 1)}
	k.fetching <- struct{}{}
	return k
}

const (
	// strangers is how often the keys are fetched because a token names one that is not there.
	// Anybody can make such tokens. A fetch that has failed is repeated as often.
	strangers = 10 * time.Second
	// keySetBytes bounds what is read of a key set.
	keySetBytes = 1 << 20
)

// find returns the key with an id. If it is not there, or the keys are old, they are fetched anew.
// Old keys are good for as long as somebody else does that, and if it fails.
func (k *KeySet) find(ctx context.Context, id string) (*jose.JSONWebKey, error) {
	key, age, pause := k.known(id)
	if age < pause {
		return key, unknownKey(key, id)
	}
	if key != nil {
		select {
		case <-k.fetching:
		default:
			return key, nil
		}
	} else {
		select {
		case <-k.fetching:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer func() { k.fetching <- struct{}{} }()
	var err error
	if _, now, _ := k.known(id); now >= age { // else somebody else has done it meanwhile
		err = k.fetch(ctx)
	}
	if key, _, _ = k.known(id); key == nil && err != nil {
		return nil, fmt.Errorf("fetch the keys at %s: %w", k.url, err)
	}
	return key, unknownKey(key, id)
}

func unknownKey(key *jose.JSONWebKey, id string) error {
	if key == nil {
		return fmt.Errorf("no key has the id %q", id)
	}
	return nil
}

// known returns the key with an id if it is there, and the time since somebody last tried to fetch
// keys. They are not fetched again until that time has reached pause.
func (k *KeySet) known(id string) (_ *jose.JSONWebKey, age, pause time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	age = time.Since(k.mu.tried)
	i := slices.IndexFunc(k.mu.keys, func(key jose.JSONWebKey) bool { return key.KeyID == id && key.IsPublic() && key.Valid() })
	switch {
	case i < 0:
		return nil, age, strangers
	case k.mu.failed:
		return &k.mu.keys[i], age, min(strangers, k.refresh)
	}
	return &k.mu.keys[i], age, k.refresh
}

// fetch replaces the keys by those at the address.
func (k *KeySet) fetch(ctx context.Context) error {
	b, err := k.read(ctx)
	var set jose.JSONWebKeySet
	if err == nil {
		err = json.Unmarshal(b, &set)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.tried, k.mu.failed = time.Now(), err != nil; err == nil {
		k.mu.keys = set.Keys
	}
	return err
}

func (k *KeySet) read(ctx context.Context) ([]byte, error) {
	if u, err := url.Parse(k.url); err == nil && u.Scheme == "file" {
		return os.ReadFile(u.Path)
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
