#!/bin/sh
# Makes the stores that the tests of package certs read, with keytool of OpenJDK 17 and openssl 3.0:
#
#     cd internal/auth/certs/testdata && sh make.sh
#
# Most of them hold the same certificate, of broker-1.example.com, or the authority that signed it.
# They are valid for a hundred years. The password is changeit, that of the key in separate.jks is
# keypass, and that of sha512.p12 is pässwörd.
set -eu
rm -f -- *.jks *.p12 *.pfx *.pem names.txt
days=36500 pass=changeit

# The authority, and the broker's certificate, made as Kafka's documentation says.
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days $days -subj '/O=Example/CN=Example CA'
keytool -genkeypair -keystore keytool.jks -storetype JKS -storepass $pass -keypass $pass -alias broker -keyalg RSA -keysize 2048 \
	-validity $days -dname 'CN=broker-1.example.com, OU=Kafka, O=Example, C=DE'
keytool -certreq -keystore keytool.jks -storepass $pass -alias broker -file broker.csr
printf 'subjectAltName=DNS:broker-1.example.com,DNS:localhost,IP:127.0.0.1\n' > san
openssl x509 -req -in broker.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days $days -extfile san -out broker.crt
keytool -importcert -noprompt -keystore keytool.jks -storepass $pass -alias authority -file ca.pem
keytool -importcert -noprompt -keystore keytool.jks -storepass $pass -alias broker -file broker.crt
keytool -importkeystore -srckeystore keytool.jks -srcstorepass $pass -destkeystore keytool.p12 -deststoretype PKCS12 -deststorepass $pass
cp keytool.jks separate.jks
keytool -keypasswd -keystore separate.jks -storepass $pass -alias broker -keypass $pass -new keypass

# What openssl makes of the same key.
openssl pkcs12 -in keytool.p12 -passin pass:$pass -nocerts -nodes -out key.pem
openssl pkcs8 -topk8 -nocrypt -in key.pem -out plain.key
openssl pkcs8 -topk8 -in plain.key -passout pass:$pass -out encrypted.key
openssl rsa -in plain.key -traditional -out traditional.key
cat broker.crt ca.pem encrypted.key > encrypted.pem
cat plain.key broker.crt ca.pem > plain.pem
cat traditional.key broker.crt > traditional.pem
openssl pkcs12 -export -inkey plain.key -in broker.crt -certfile ca.pem -passout pass:$pass -out openssl.p12
openssl pkcs12 -export -legacy -inkey plain.key -in broker.crt -certfile ca.pem -passout pass:$pass -out legacy.p12
openssl pkcs12 -export -nomac -certpbe aes-256-cbc -inkey plain.key -in broker.crt -certfile ca.pem -passout pass:$pass -out nomac.p12
openssl pkcs12 -export -keypbe NONE -certpbe NONE -inkey plain.key -in broker.crt -certfile ca.pem -passout pass:$pass -out unencrypted.p12
openssl pkcs12 -export -macalg sha512 -keypbe PBE-SHA1-3DES -certpbe aes-128-cbc -inkey plain.key -in broker.crt -passout pass:pässwörd -out sha512.p12

# The key in other schemes of encryption. ottla supports only the first.
encrypt() { # FILE OPTIONS
	file=$1 && shift
	openssl pkcs8 -topk8 -provider default -provider legacy -in plain.key -passout pass:$pass "$@" | cat - broker.crt > "$file"
}
encrypt pbes2-3des.pem -v2 des3 -v2prf hmacWithSHA1
encrypt sha1-3des.pem -v1 PBE-SHA1-3DES
encrypt sha1-rc2-40.pem -v1 PBE-SHA1-RC2-40
encrypt md5-des.pem -v1 PBE-MD5-DES
encrypt scrypt.pem -scrypt -scrypt_N 16 -scrypt_r 8 -scrypt_p 1
encrypt camellia.pem -v2 camellia-128-cbc

# Trust stores. Java trusts nothing in the last one: openssl 3.0 does not mark certificates for it.
keytool -importcert -noprompt -keystore trust.jks -storetype JKS -storepass $pass -alias authority -file ca.pem
keytool -importcert -noprompt -keystore trust.p12 -storetype PKCS12 -storepass $pass -alias authority -file ca.pem
clear=-J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE
keytool $clear -importcert -noprompt -keystore trust-clear.p12 -storepass $pass -alias authority -file ca.pem
keytool $clear -J-Dkeystore.pkcs12.macAlgorithm=NONE -importcert -noprompt -keystore trust-nomac.p12 -storepass $pass -alias authority -file ca.pem
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:$pass -out unmarked.p12

# NSS writes BER. Its tools are in Debian's libnss3-tools.
mkdir nss
certutil -N -d nss --empty-password
pk12util -i openssl.p12 -d nss -W $pass
pk12util -o nss.pfx -n 'broker-1.example.com - Example' -d nss -W $pass
rm -r nss

# Other certificates, which Java accepts and Go by default does not.
request() { openssl req -x509 -nodes -days $days "$@"; }
request -newkey rsa:2048 -keyout pss-ca.key -subj '/O=Example/CN=Example CA' -out pss-ca.pem
request -newkey rsa:2048 -keyout - -subj /CN=localhost -CA pss-ca.pem -CAkey pss-ca.key \
	-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max | cat - pss-ca.pem > pss.pem
request -newkey rsa-pss -keyout - -subj /CN=localhost > pss-key.pem
request -key pss-ca.key -subj /CN=negative -set_serial -4711 -out negative-serial.pem
rm pss-ca.key

# Names of X.509, as Java prints them.
java Names.java > names.txt
rm -f -- ca.key ca.srl broker.csr san broker.crt key.pem plain.key encrypted.key traditional.key
