package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	gohash "hash"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/xdg-go/scram"
)

// MinIterations and MaxIterations bound how often a password is hashed. Source: Kafka's
// ScramMechanism and ScramControlManager.
const MinIterations, MaxIterations = 4096, 16384

// A ScramCredential is what a broker keeps instead of a password (RFC 5802).
type ScramCredential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// A Token is a delegation token (KIP-48).
type Token struct {
	ScramCredential
	Owner   string   // the user for whom its bearer acts
	Groups  []string // of the owner
	Expires time.Time
}

// Scram says whose logins by one of the SCRAM mechanisms succeed. Source: Kafka's ScramSaslServer.
type Scram struct {
	Mechanism string // SCRAMSHA256 or SCRAMSHA512
	User      func(name string) (ScramCredential, bool)
	Token     func(id string) (Token, bool)
	// Secret makes up the salts of users that do not exist. They are to get the same from each
	// broker and after each restart, as the others do. Strangers must not know it.
	Secret []byte
	// Iterations is what a user who does not exist is said to have; 0 for MinIterations.
	Iterations int
}

// Begin is a [Mechanism].
func (s *Scram) Begin() Exchange { return &scramExchange{Scram: s} }

// hash returns the mechanism's hash function.
func hash(mechanism string) scram.HashGeneratorFcn {
	if mechanism == SCRAMSHA512 {
		return sha512.New
	}
	return sha256.New
}

// digest is the function H of RFC 5802.
func digest(mechanism string, b []byte) []byte {
	h := hash(mechanism)()
	h.Write(b)
	return h.Sum(nil)
}

// sign is the function HMAC of RFC 5802.
func sign(mechanism string, key []byte, text string) []byte {
	mac := hmac.New(hash(mechanism), key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// A scramExchange is one login.
type scramExchange struct {
	*Scram
	talk       *scram.ServerConversation // nil before the first message
	who        Identity
	credential ScramCredential // that the first message has found
	fake       bool            // there is no such user or token: the login cannot succeed
	// The first messages are kept for verifyLegacy, until the client's final one has come.
	clientFirst, serverFirst string
}

// Step implements [Exchange].
func (e *scramExchange) Step(_ context.Context, message []byte) ([]byte, *Identity, error) {
	if e.talk == nil {
		byToken := asksForToken(string(message))
		server, err := hash(e.Mechanism).NewServer(func(name string) (scram.StoredCredentials, error) { return e.lookup(name, byToken) })
		if err != nil {
			return nil, nil, err
		}
		e.talk = server.NewConversation()
	}
	answer, err := e.talk.Step(string(message))
	valid := e.talk.Valid()
	if e.prefixesNonce(string(message)) {
		answer, valid = e.verifyLegacy(string(message))
		e.who.LegacyScram, err = true, nil
	}
	e.clientFirst, e.serverFirst = "", ""
	switch {
	case err != nil:
		return nil, nil, &DeniedError{Why: err.Error()}
	case e.talk.AuthzID() != "" && e.talk.AuthzID() != e.talk.Username():
		return nil, nil, &DeniedError{Told: differentID, Why: "the client wants to act for another user"}
	case !e.talk.Done():
		e.clientFirst, e.serverFirst = string(message), answer
		return []byte(answer), nil, nil
	case !valid || e.fake || e.passwordReplaced():
		return nil, nil, &DeniedError{Why: "the user or the password is wrong"}
	}
	return []byte(answer), &e.who, nil
}

// passwordReplaced reports whether the user has lost the password with which the exchange began. A
// client could otherwise keep an exchange open across the user's deletion and new creation.
func (e *scramExchange) passwordReplaced() bool {
	if e.who.TokenID != "" {
		return false
	}
	now, _ := e.User(e.who.User)
	return !hmac.Equal(now.StoredKey, e.credential.StoredKey)
}

// asksForToken reports whether a client's first message says that its user is the id of a
// delegation token. Source: Kafka's ScramExtensions.
func asksForToken(first string) bool {
	for field := range strings.SplitSeq(first, ",") {
		if strings.EqualFold(field, "tokenauth=true") {
			return true
		}
	}
	return false
}

// lookup returns the credential of a user or token. If there is none, the client gets a salt all
// the same, and fails at the end, as with a wrong password.
func (e *scramExchange) lookup(name string, byToken bool) (scram.StoredCredentials, error) {
	var c ScramCredential
	found := false
	if byToken {
		var t Token
		if e.Token != nil {
			t, found = e.Token(name)
		}
		c, e.who = t.ScramCredential, Identity{User: t.Owner, Expires: t.Expires, TokenID: name, Groups: t.Groups}
	} else {
		c, found = e.User(name)
		e.who = Identity{User: name}
	}
	if !found {
		e.fake = true
		c = e.madeUp(name, byToken)
	}
	e.credential = c
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: c.Iterations},
		StoredKey:  c.StoredKey, ServerKey: c.ServerKey,
	}, nil
}

// madeUp returns a credential that no password fits, with a salt like those of [NewSalt]. A token
// has another than a user of its name, or only users who exist would have two different ones.
func (e *scramExchange) madeUp(name string, byToken bool) ScramCredential {
	sum := sign(e.Mechanism, e.Secret, strconv.FormatBool(byToken)+name)
	c := ScramCredential{Salt: saltOf(new(big.Int).SetBytes(sum[:saltBits/8+1])), StoredKey: sum, ServerKey: sum, Iterations: MinIterations}
	if !byToken {
		c.Iterations = max(c.Iterations, e.Iterations)
	}
	return c
}

// saltBits is how much chance is in a salt. Source: Kafka's ScramFormatter.
const saltBits = 130

// NewSalt returns a salt as Kafka's tools make them: digits and letters.
func NewSalt() ([]byte, error) {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), saltBits))
	if err != nil {
		return nil, err
	}
	return saltOf(n), nil
}

func saltOf(n *big.Int) []byte {
	n.And(n, new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), saltBits), big.NewInt(1)))
	return []byte(n.Text(36))
}

// Hash returns the credential for a password, with a new salt.
func Hash(mechanism, password string) (ScramCredential, error) {
	salt, err := NewSalt()
	if err != nil {
		return ScramCredential{}, err
	}
	salted, err := SaltPassword(mechanism, password, salt, MinIterations)
	return NewScramCredential(mechanism, salted, salt, MinIterations), err
}

// SaltPassword returns the SaltedPassword of RFC 5802, which a client sends to set a password.
func SaltPassword(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	h := hash(mechanism)
	return pbkdf2.Key(func() gohash.Hash { return h() }, password, salt, iterations, h().Size())
}

// NewScramCredential returns what a broker keeps of a password that a client has salted and hashed.
func NewScramCredential(mechanism string, salted, salt []byte, iterations int) ScramCredential {
	stored := digest(mechanism, sign(mechanism, salted, "Client Key"))
	return ScramCredential{Salt: salt, StoredKey: stored, ServerKey: sign(mechanism, salted, "Server Key"), Iterations: iterations}
}

// Fits reports whether a password is the one that the credential is of.
func (c ScramCredential) Fits(mechanism, password string) bool {
	salted, err := SaltPassword(mechanism, password, c.Salt, c.Iterations)
	return err == nil && hmac.Equal(NewScramCredential(mechanism, salted, c.Salt, c.Iterations).StoredKey, c.StoredKey)
}
