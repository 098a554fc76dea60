/**
 * `ingress-orders.ts CADDY missing|due`, in an empty directory and a network namespace of its own.
 * Runs the ingress against a CA that refuses every order, and prints what visitors have caused. The
 * CA fails the ingress's check at first, so that no order is due. After the first order, the ingress
 * restarts.
 */
import { execFileSync, spawn } from 'node:child_process';
import { hash, KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'node:tls';
import 'reflect-metadata';
import { SubjectAlternativeNameExtension, X509CertificateGenerator } from '@peculiar/x509';
import { ROUTES_FILE, SETTINGS_VARIABLE } from '#protocol/services/ingress.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';

const [caddy, start] = process.argv.slice(2);
const DOMAIN = 'localhost';
const CA = 'https://127.0.0.1:14000';
const DAY_MS = 86_400_000;

execFileSync('sh', [
  '-c',
  `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca \
    -addext subjectAltName=IP:127.0.0.1 -keyout ca.key -out ca.pem 2>&1`,
]);
let orders = 0;
let passesCheck = false;
const ca = createServer({ key: readFileSync('ca.key'), cert: readFileSync('ca.pem') });
ca.listen(14_000, '127.0.0.1').on('request', ({ url, headers }, response) => {
  const reply = (status: number, body: object, type = 'json') =>
    response
      .writeHead(status, {
        'content-type': `application/${type}`,
        'replay-nonce': crypto.randomUUID(),
        location: `${CA}/account/1`,
      })
      .end(JSON.stringify(body));
  if (headers['user-agent'] === undefined && !passesCheck) return reply(503, {});
  if (url === '/account') return reply(201, { status: 'valid' });
  if (url !== '/order')
    return reply(200, {
      newNonce: `${CA}/nonce`,
      newAccount: `${CA}/account`,
      newOrder: `${CA}/order`,
    });
  orders += 1;
  const detail = `Please visit: ${CA}/unpause?jwt=${'x'.repeat(300)}`;
  return reply(429, { type: 'urn:ietf:params:acme:error:rateLimited', detail }, 'problem+json');
});

/** Stores a certificate that has a ninth of its lifetime left, as Caddy would. */
async function storeDueCertificate(): Promise<void> {
  const storage = join('data', hash('sha256', `${CA}/dir`).slice(0, 16));
  const directory = join(storage, 'certificates/127.0.0.1-14000-dir', DOMAIN);
  for (const path of [directory, join(storage, 'locks')]) mkdirSync(path, { recursive: true });
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    keys,
    signingAlgorithm: algorithm,
    name: `CN=${DOMAIN}`,
    notBefore: new Date(Date.now() - 80 * DAY_MS),
    notAfter: new Date(Date.now() + 10 * DAY_MS),
    extensions: [new SubjectAlternativeNameExtension([{ type: 'dns', value: DOMAIN }])],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: 'sec1', format: 'pem' });
  const files = { crt: certificate.toString(), key, json: JSON.stringify({ sans: [DOMAIN] }) };
  for (const [suffix, text] of Object.entries(files))
    writeFileSync(join(directory, `${DOMAIN}.${suffix}`), text);
}

/** Returns how many of several visitors get a certificate. */
async function visit(): Promise<number> {
  let served = 0;
  for (let count = 0; count < 5; count++) {
    const options = { servername: DOMAIN, rejectUnauthorized: false };
    const socket = connect(443, '127.0.0.1', options).setTimeout(5000, () =>
      socket.destroy(new Error('timed out')),
    );
    served += await once(socket, 'secureConnect').then(
      () => 1,
      () => 0,
    );
    socket.destroy();
    await pause(300);
  }
  return served;
}

async function awaitStatus(field: string): Promise<object> {
  for (; ; await pause(100)) {
    const status = JSON.parse(tryReadText('report') ?? '{}').certificates?.[DOMAIN];
    if (status?.[field] !== undefined) return status;
  }
}

if (start === 'due') await storeDueCertificate();
writeFileSync(ROUTES_FILE, JSON.stringify({ domains: { [DOMAIN]: null }, peers: [] }));
const settings = { ca: `${CA}/dir`, caRoot: readFileSync('ca.pem', 'utf8'), caddy };
const program = join(import.meta.dirname, '../../../runtime/ingress/main.ts');
const startIngress = () =>
  spawn(process.execPath, [program, '127.0.0.1'], {
    env: { ...process.env, PORT0: '8000', [SETTINGS_VARIABLE]: JSON.stringify(settings) },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
let ingress = startIngress();
await awaitStatus('obstacle');
const early = { served: await visit(), orders };
passesCheck = true;
const status = await awaitStatus('resumeUrl');
ingress.kill();
await once(ingress, 'exit');
rmSync('report');
ingress = startIngress();
const restarted = await awaitStatus('resumeUrl');
await visit();
console.log(JSON.stringify({ early, status, restarted, orders }));
ingress.kill('SIGKILL');
process.exit();
