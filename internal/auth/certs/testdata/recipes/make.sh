#!/bin/sh
# Makes stores by the usual recipes, with the defaults of keytool of OpenJDK 17 and openssl 3.0:
#
#     cd internal/auth/certs/testdata/recipes && sh make.sh
#
# The CA root signs the CA middle, which signs the certificate of broker. The CA other signs nothing.
# The password is changeit, and that of the key in key-password.p12 is keypass.
set -eu
rm -f -- *.p12 *.pem
days=36500 pass=changeit
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
store() { file=$1 && shift && keytool -J-XX:TieredStopAtLevel=1 -noprompt -keystore "$file" -storepass $pass "$@"; }
trust() { store "$1" -importcert -alias "$2" -file "$2.crt"; }
sign() { openssl x509 -req -CA middle.crt -CAkey middle.key -days $days; }
pack() { file=$1 && shift && openssl pkcs12 -export -passin pass:$pass -passout pass:$pass -out "$file" "$@"; }

for ca in root other; do
	openssl req -x509 $ec -nodes -days $days -subj /CN=$ca -keyout $ca.key -out $ca.crt
done
openssl req -x509 $ec -nodes -days $days -subj /CN=middle -CA root.crt -CAkey root.key -keyout middle.key -out middle.crt
cat middle.crt root.crt > chain.crt

# keytool: a trust store, and Kafka's recipe for one file as both stores.
for ca in other root; do trust trust.p12 $ca; done
cp trust.p12 ca-first.p12
store ca-first.p12 -genkeypair -alias broker -keyalg EC -validity $days -dname CN=broker
store kafka.p12 -genkeypair -alias broker -keyalg EC -validity $days -dname CN=broker
store kafka.p12 -certreq -alias broker | sign | cat - chain.crt > reply.crt
cp kafka.p12 chain-only.p12
store chain-only.p12 -importcert -alias broker -file reply.crt
cp chain-only.p12 chain-and-other.p12
trust chain-and-other.p12 other
cp kafka.p12 two-certificates.p12
trust two-certificates.p12 reply
for ca in other root; do trust kafka.p12 $ca; done
store kafka.p12 -importcert -alias broker -file reply.crt
store ed25519.p12 -genkeypair -alias broker -keyalg Ed25519 -validity $days -dname CN=broker
trust ed25519.p12 other
cp kafka.p12 two-keys.p12
store two-keys.p12 -genkeypair -alias second -keyalg EC -validity $days -dname CN=second

# A trust store with a certificate that Go cannot parse.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:brainpoolP256r1 -nodes -days $days -subj /CN=brainpool \
	-keyout brainpool.key -out brainpool.crt
cp trust.p12 brainpool.p12
trust brainpool.p12 brainpool

# openssl: encrypted keys, and stores.
openssl req -new $ec -subj /CN=broker -passout pass:$pass -keyout broker.key | sign > broker.crt
cat broker.key broker.crt chain.crt > req.pem
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -aes256 -pass pass:$pass -out genpkey.pem
openssl req -new -key genpkey.pem -passin pass:$pass -subj /CN=broker | sign | cat - chain.crt >> genpkey.pem
openssl ec -in broker.key -passin pass:$pass -aes256 -passout pass:$pass | cat - broker.crt > proc-type.pem
cat other.crt root.crt middle.crt root.crt > bundle.crt
pack bundle.p12 -inkey broker.key -in broker.crt -certfile bundle.crt

# keytool adds trusted certificates to a store of openssl.
pack imported.p12 -inkey broker.key -in broker.crt -certfile middle.crt -name broker
cp imported.p12 imported-last.p12
for ca in root other; do trust imported.p12 $ca; done
for ca in other root; do trust imported-last.p12 $ca; done

# Only Java's API gives a key a password of its own.
cat > KeyPassword.java <<'END'
class KeyPassword {
    public static void main(String[] args) throws Exception {
        char[] password = "changeit".toCharArray();
        var store = java.security.KeyStore.getInstance(new java.io.File("kafka.p12"), password);
        store.setKeyEntry("broker", store.getKey("broker", password), "keypass".toCharArray(), store.getCertificateChain("broker"));
        store.store(new java.io.FileOutputStream("key-password.p12"), password);
    }
}
END
java KeyPassword.java
rm -- *.crt *.key KeyPassword.java
