#!/usr/bin/env bash
# Captures the files in this folder again. Needs openssl, a JDK, and MIT's KDC (krb5-kdc, krb5-admin-server).
# The realm and the certificates' keys are thrown away, so the keytab protects nothing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
work=$(mktemp -d)
trap 'kill "${kdc:-}" 2>/dev/null || true; rm -rf "$work"' EXIT

for subject in '/CN=alice' '/C=DE/L=Köln/O=Example, Inc./OU=Payments/CN=Alice' '/DC=test/UID=7+CN= #b\+b /emailAddress=b@example.test'; do
    openssl req -x509 -utf8 -newkey ed25519 -nodes -keyout "$work/key" -subj "$subject" -outform DER 2>/dev/null | base64 -w0
    echo
done >certificates.txt

printf '[libdefaults]\ndefault_realm = EXAMPLE.TEST\n' >krb5.conf
cat krb5.conf - >"$work/krb5.conf" <<END
[realms]
EXAMPLE.TEST = {
kdc = 127.0.0.1:18088
kdc_listen = 127.0.0.1:18088
kdc_tcp_listen = 127.0.0.1:18088
database_name = $work/principals
key_stash_file = $work/stash
}
END
export KRB5_CONFIG="$work/krb5.conf" KRB5_KDC_PROFILE="$work/krb5.conf" KRB5CCNAME="$work/tickets" PATH="$PATH:/usr/sbin"
rm -f kafka.keytab
kdb5_util create -s -P protects-nothing >/dev/null
kadmin.local addprinc -randkey kafka/localhost
kadmin.local ktadd -k kafka.keytab -e aes256-cts-hmac-sha1-96 kafka/localhost
kadmin.local addprinc -pw secret alice
krb5kdc -n &
kdc=$!
until echo secret | kinit alice >/dev/null; do kill -0 "$kdc"; done
java -Djava.security.krb5.conf="$KRB5_CONFIG" -Djavax.security.auth.useSubjectCredsOnly=false KerberosLogin.java >kerberos-login.txt

CAPTURE_TO="$PWD/quorum-messages.txt" cargo test --package zk2kraft-store-kraft --test integration with_a_right_checksum
