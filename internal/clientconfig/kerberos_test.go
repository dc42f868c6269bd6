package clientconfig

import (
	"fmt"
	"strings"
	"testing"
)

// TestBrokerLendsNoKerberosFiles: the creator of a mirror must not get to use the broker's
// keytab or ticket cache.
func TestBrokerLendsNoKerberosFiles(t *testing.T) {
	const module = "com.sun.security.auth.module.Krb5LoginModule required "
	for _, properties := range []map[string]string{
		{},
		{"sasl.mechanism": "gssapi"},
		{"sasl.kerberos.keytab": "/etc/krb5.keytab", "sasl.kerberos.principal": "kafka/h"},
		{"sasl.jaas.config": module + `useKeyTab=true keyTab="/etc/krb5.keytab" principal="kafka/h" ottla.krb5.conf="[libdefaults]";`},
		{"sasl.jaas.config": module + `useTicketCache=true ottla.keytab="AA==" ottla.krb5.conf="[libdefaults]";`},
		{"sasl.jaas.config": module + `ottla.keytab="AA==" principal="a";`},
	} {
		properties["security.protocol"] = "SASL_PLAINTEXT"
		if _, _, err := Connect("localhost:1", properties, nil); !strings.Contains(fmt.Sprint(err), "a broker reads no file for a client") {
			t.Errorf("%v: %v", properties, err)
		}
	}
}
