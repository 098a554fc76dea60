#!/usr/bin/env bash
# @peculiar/asn1-pfx refuses a valid PKCS12 trust store that has Mozilla's root certificates.
#
# The outer structure of such a store has about a dozen ASN.1 values, and the certificates are one opaque OCTET STRING in it.
# But asn1js tries to decode the content of every OCTET STRING too, counts that against its limit of 10,000 values, and
# fails the whole input instead of leaving the string opaque. The same store parses if its certificates are encrypted.
#
# Observed with @peculiar/asn1-pfx 3.1.1, asn1js 4.1.0 and the certificates of certifi 2024.8.30:
#
#   unencrypted: Maximum ASN.1 node count exceeded
#   unencrypted, parseEmbedded off: parsed
#   encrypted: parsed
#
# Needs Node 20.19 or later with npm, pip and OpenSSL 3. Takes a few seconds.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --prefix . asn1js@4.1.0 @peculiar/asn1-pfx@3.1.1 @peculiar/asn1-schema@3.1.1
python3 -m pip install --quiet --disable-pip-version-check --target . certifi==2024.8.30
openssl pkcs12 -export -nokeys -in certifi/cacert.pem -passout pass:changeit -certpbe NONE -out unencrypted.p12
openssl pkcs12 -export -nokeys -in certifi/cacert.pem -passout pass:changeit -out encrypted.p12

node --input-type=module <<'JS' | tee seen
import { readFileSync } from 'node:fs';
import { PFX } from '@peculiar/asn1-pfx';
import { AsnConvert } from '@peculiar/asn1-schema';

function parse(file, berOptions) {
  try {
    AsnConvert.parse(readFileSync(file), PFX, { berOptions });
    return 'parsed';
  } catch (error) {
    return error.message;
  }
}
console.log('unencrypted:', parse('unencrypted.p12'));
console.log('unencrypted, parseEmbedded off:', parse('unencrypted.p12', { parseEmbedded: false }));
console.log('encrypted:', parse('encrypted.p12'));
JS

diff - seen <<'EXPECTED'
unencrypted: Maximum ASN.1 node count exceeded
unencrypted, parseEmbedded off: parsed
encrypted: parsed
EXPECTED
