package clientconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	kafka "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// Credentials returns the user name and the password of SASL. They are empty if none are set.
func (c *Config) Credentials() (user, password string, err error) {
	options, err := c.loginOptions()
	return options["username"], options["password"], err
}

// loginOptions returns the options of the JAAS login module, with librdkafka's properties for the
// same things merged in. The caller owns the map.
func (c *Config) loginOptions() (map[string]string, error) {
	options := map[string]string{}
	if line := c.values["sasl.jaas.config"]; line != "" {
		module, err := config.ParseLoginModule(line)
		if err != nil {
			return nil, fmt.Errorf("client property sasl.jaas.config: %w", err)
		}
		options = module.Options
	} else if !c.Has("sasl.username") && strings.HasPrefix(strings.ToUpper(c.values["security.protocol"]), "SASL_") {
		module, err := c.moduleOfLoginFile()
		if err != nil {
			return nil, err
		}
		maps.Copy(options, module.Options)
	}
	for key, option := range map[string]string{
		"sasl.username": "username", "sasl.password": "password",
		"https.ca.location": trustStoreKey, "https.ca.pem": "ssl.truststore.certificates",
		oidc.KeyOption: oidc.KeyOption,
	} {
		if c.Has(key) {
			options[option] = c.values[key]
		}
	}
	for extension := range strings.SplitSeq(c.values["sasl.oauthbearer.extensions"], ",") {
		if name, value, ok := strings.Cut(strings.TrimSpace(extension), "="); ok {
			options["extension_"+name] = value
		}
	}
	return options, nil
}

// moduleOfLoginFile returns the login module of the entry KafkaClient, in the JAAS file that
// KAFKA_OPTS names. It is empty if no file is named. Source: Kafka's JaasContext.
func (c *Config) moduleOfLoginFile() (config.LoginModule, error) {
	jvm := config.ReadSystemProperties(c.env)
	path, err := jvm.LoginFile()
	if err != nil || path == "" {
		return config.LoginModule{}, err
	}
	entries, err := jvm.ReadLoginFile(path)
	if err != nil {
		return config.LoginModule{}, fmt.Errorf("read the JAAS file: %w", err)
	}
	modules := entries["KafkaClient"]
	if len(modules) == 0 {
		return config.LoginModule{}, fmt.Errorf("the JAAS file %s has no entry KafkaClient, and client property sasl.jaas.config is not set", path)
	}
	// An entry may have a module for each mechanism, such as ScramLoginModule for SCRAM-SHA-256.
	family, _, _ := strings.Cut(strings.ToUpper(c.values["sasl.mechanism"]), "-")
	if family = strings.TrimPrefix(family, "AWS_MSK_"); family == "" || family == sasl.GSSAPI {
		family = "KRB5"
	}
	own := slices.IndexFunc(modules, func(m config.LoginModule) bool {
		return strings.HasSuffix(strings.ToUpper(m.Class), family+"LOGINMODULE")
	})
	return modules[max(own, 0)], nil
}

// mechanism returns how to authenticate.
func (c *Config) mechanism() (kafka.Mechanism, error) {
	name := strings.ToUpper(c.values["sasl.mechanism"])
	if name != "" && !slices.Contains([]string{sasl.PLAIN, sasl.SCRAMSHA256, sasl.SCRAMSHA512, sasl.OAUTHBEARER, sasl.GSSAPI, mskMechanism}, name) {
		return nil, c.invalid("sasl.mechanism", errors.New("ottla does not support this mechanism; "+chooseMechanism))
	}
	options, err := c.loginOptions()
	if err != nil {
		return nil, err
	}
	user, password := options["username"], options["password"]
	token := scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(options["tokenauth"], "true")} // KIP-48
	switch {
	case name == mskMechanism, name == sasl.OAUTHBEARER && c.values["sasl.login.callback.handler.class"] == mskTokenHandler:
		if c.dial != nil { // a broker's; see Connect
			name = mskMechanism
		}
		return mskMechanismFor(name, options)
	case name == sasl.OAUTHBEARER:
		return c.oauthMechanism(options)
	case c.usesKerberos(options):
		return c.kerberosMechanism(options)
	case user == "":
		return nil, errors.New(`client property sasl.jaas.config has no username="…", and sasl.username is not set`)
	case name == "":
		return nil, errors.New("client property sasl.mechanism is not set, and its default, GSSAPI, takes no password; " + chooseMechanism)
	case token.IsToken && name == sasl.SCRAMSHA256:
		return token.AsSha256Mechanism(), nil
	case token.IsToken && name == sasl.SCRAMSHA512:
		return token.AsSha512Mechanism(), nil
	}
	return sasl.LogInAs(user, password, name)
}

const chooseMechanism = "choose PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM"

// oauthMechanism returns the mechanism that gets its token as a broker's client side does.
func (c *Config) oauthMechanism(options map[string]string) (kafka.Mechanism, error) {
	if !c.Has("sasl.oauthbearer.token.endpoint.url") {
		if claims := c.unsecuredClaims(options); len(claims) > 0 {
			return unsecuredMechanism(claims, options)
		}
	}
	properties := maps.Clone(c.values)
	maps.DeleteFunc(properties, func(key, value string) bool { return !isTokenKey(key) || value == "" })
	delete(properties, "sasl.oauthbearer.jwt.validator.class") // the broker validates the token
	if c.values["sasl.oauthbearer.grant.type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer" {
		properties["sasl.oauthbearer.jwt.retriever.class"] = "org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"
	}
	settings, err := config.Parse(config.Sources{Properties: properties})
	if err != nil {
		return nil, fmt.Errorf("client properties: %w", err)
	}
	if err := expandTrustStore(options); err != nil {
		return nil, err
	}
	mechanism, err := oidc.LogIn(settings.Listener("client"), options)
	if err != nil {
		return nil, fmt.Errorf("client properties: %w", err)
	}
	return mechanism, nil
}
