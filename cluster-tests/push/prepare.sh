#!/usr/bin/env bash
# Writes the keys and the settings of scripts/test.d/push into the current folder.
set -euo pipefail
umask 077

"$STENTOR_PROGRAM" init --folder . localhost >/dev/null

for key in p256 other authority service; do
    openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $key.key
done
openssl pkey -in p256.key -pubout -out p256.pub
openssl genpkey -quiet -algorithm RSA -out rsa.key
openssl req -x509 -key authority.key -subj /CN=authority -out authority.crt
openssl req -x509 -key service.key -subj /CN=localhost -CA authority.crt -CAkey authority.key -out service.crt \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost,IP:127.0.0.1

for project in chat other; do
    cat >$project.json <<END
{"project_id": "$project", "client_email": "push@example.org", "token_uri": "https://localhost:8444/token",
 "private_key": "$(sed -z 's/\n/\\n/g' rsa.key)"}
END
done

# app NAME KEY_FILE SETTING...
app() {
    printf '%s\n' '[[push_app]]' "name = '$1'" "key_file = '$2'" "authority = 'authority.crt'" "${@:3}"
}
web=("service = 'webpush'" "contact = 'mailto:admin@example.org'")
ios=("service = 'apns'" "url = 'https://localhost:8443'" "key_id = 'KEY1234567'" "team_id = 'TEAM123456'")
android=("service = 'fcm'" "url = 'https://localhost:8444'")
content="content = true" private="private_addresses = true" topic="topic = 'org.example.chat'"
{
    printf '%s\n' '[[host]]' "domain = 'localhost'" '[auth]' "mechanisms = ['PLAIN']" '[federation]' 'enabled = false'
    app web p256.key "${web[@]}" "$content" "$private"
    app web-wake p256.key "${web[@]}" "$private"
    app web-wrong-key other.key "${web[@]}" "$content" "$private"
    app web-public p256.key "${web[@]}" "$content"
    app ios p256.key "${ios[@]}" "$content" "$topic"
    app ios-wake p256.key "${ios[@]}" "$topic"
    app ios-wrong-key other.key "${ios[@]}" "$content" "$topic"
    app ios-wrong-topic p256.key "${ios[@]}" "$content" "topic = 'org.example.other'"
    app android chat.json "${android[@]}" "$content"
    app android-wake chat.json "${android[@]}"
    app android-wrong-project other.json "${android[@]}" "$content"
} >stentor.toml
