/** Finds the login of the agent's account for a registry, as the `docker` command does. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { anyText, optional, parseChecked, record } from '#protocol/core/checks.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { findProgram } from '../../linux/programs.ts';
import { EngineError } from './engine.ts';

/** The key under which `docker login` stores Docker Hub credentials. */
const HUB = 'https://index.docker.io/v1/';
/** A cloud's helper asks a remote service. One that waits for a passphrase never answers. */
const HELPER_TIMEOUT_MS = 20_000;
/** A helper returns this user name with an identity token. */
const TOKEN_USER = '<token>';
/** A helper fails with this output if it has no login for the registry. */
const NOT_FOUND = 'credentials not found in native keychain';

const helperReply = record({ Username: optional(anyText), Secret: anyText });
const storedLogin = record({ auth: optional(anyText), identitytoken: optional(anyText) });

export interface RegistryLogin {
  /** Absent without a login. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The remedy if the registry refuses. It never quotes a helper's output, which may have a secret. */
  readonly advice: string;
}

/** Tasks that start together share one run of a helper. No answer is kept, because tokens expire. */
const runningHelpers = new Map<string, Promise<RegistryLogin>>();

/** Resolves also if a helper fails, because the image may be public. Rejects with EngineError. */
export async function findLogin(
  image: string,
  timeoutMs = HELPER_TIMEOUT_MS,
): Promise<RegistryLogin> {
  const host = /^([^/]*[.:][^/]*|localhost)\//.exec(image)?.[1] ?? 'docker.io';
  const server = /^(index\.)?docker\.io$/.test(host) ? HUB : host;
  const config = await readConfig();
  // An empty name exempts a registry from `credsStore`.
  const helper: unknown = config?.credHelpers?.[server] ?? config?.credsStore;
  const stored = findStoredLogin(config?.auths ?? {}, server);
  if (typeof helper !== 'string' || helper === '')
    return { headers: stored, advice: 'a private one needs "docker login" on the agent' };
  const key = `${helper} ${server}`;
  if (!runningHelpers.has(key)) {
    const answer = askHelper(`docker-credential-${helper}`, server, timeoutMs);
    runningHelpers.set(
      key,
      answer.finally(() => runningHelpers.delete(key)),
    );
  }
  // A helper that works in the user's session may be missing or locked under a unit.
  return { headers: stored, ...(await runningHelpers.get(key)!) };
}

/** An empty file has no settings, as for Docker. */
function readConfig() {
  const directory = process.env.DOCKER_CONFIG || join(getHomeDirectory(), '.docker');
  const file = join(directory, 'config.json');
  return readFile(file)
    .then((bytes) => JSON.parse(decodeText(bytes, file).trim() || '{}'))
    .catch(({ code, message }: NodeJS.ErrnoException) => {
      if (code === 'BAD_ARGUMENT') throw new EngineError(message);
      // EACCES: HOME belongs to another account, so it has no credentials for this one.
      if (code === 'ENOENT' || code === 'EACCES') return undefined;
      // Omit the parser's message, which would quote the credentials.
      throw new EngineError(`${file} cannot be read as JSON: fix or remove it`);
    });
}

function findStoredLogin(auths: Record<string, unknown>, server: string) {
  // Older clients wrote URLs as keys.
  const isUrlOfServer = (key: string) => key.replace(/^https?:\/\//, '').split('/')[0] === server;
  const login = auths[server] ?? Object.entries(auths).find(([key]) => isUrlOfServer(key))?.[1];
  if (!storedLogin(login)) return undefined;
  const { auth = '', identitytoken } = login;
  // With a helper, `docker login` leaves an empty entry.
  if (!auth && !identitytoken) return undefined;
  const [username, ...rest] = Buffer.from(auth, 'base64').toString().split(':');
  return toHeaders(server, { username, password: rest.join(':'), identitytoken });
}

async function askHelper(name: string, server: string, timeoutMs: number): Promise<RegistryLogin> {
  const subject = `the credential helper ${name}`;
  const program = (process.env.PATH ?? '')
    .split(':')
    .map((directory) => join(directory, name))
    .find((path) => isAbsolute(path) && existsSync(path));
  if (program === undefined)
    return {
      advice: `${subject} is not on the agent's PATH: install or link it in /usr/local/bin`,
    };
  const { output, failure } = await runHelper(program, server, timeoutMs);
  const remedy = `try "echo ${server} | ${name} get" as the agent's account`;
  const noLogin = {
    advice: `${subject} has no login for ${server}: run "docker login" on the agent`,
  };
  if (output.trim() === NOT_FOUND) return noLogin;
  if (failure !== undefined) return { advice: `${subject} ${failure}: ${remedy}` };
  const reply = parseChecked(output, helperReply);
  if (reply === undefined) return { advice: `${subject} gave an invalid answer: ${remedy}` };
  const { Username: username, Secret: secret } = reply;
  if (secret === '') return noLogin;
  const login =
    username === TOKEN_USER ? { identitytoken: secret } : { username, password: secret };
  return { headers: toHeaders(server, login), advice: `the login came from ${subject}` };
}

function runHelper(program: string, server: string, timeoutMs: number) {
  // The agent's own variables include the cluster's secrets.
  const variables = Object.entries(process.env).filter(([name]) => !name.startsWith('MESOZOO_'));
  // timeout(1) also kills the helper's children, even after the agent has exited. Node's timeout
  // ends the wait for a daemon that has inherited the output.
  const args = ['-s', 'KILL', String(timeoutMs / 1000), program, 'get'];
  const options = { env: Object.fromEntries(variables), timeout: 2 * timeoutMs };
  return new Promise<{ output: string; failure?: string }>((resolve) => {
    const { stdin } = execFile(findProgram('timeout'), args, options, (error, output) => {
      if (error === null) resolve({ output });
      else if (error.signal === 'SIGKILL')
        resolve({ output, failure: `did not answer within ${timeoutMs / 1000} s` });
      else resolve({ output, failure: `failed with the status ${error.code ?? error.signal}` });
    });
    // A helper may exit without reading.
    stdin?.on('error', () => undefined).end(server);
  });
}

function toHeaders(serveraddress: string, login: object): Record<string, string> {
  const encoded = Buffer.from(JSON.stringify({ ...login, serveraddress })).toString('base64');
  // Node's base64url omits the padding that the engine requires.
  return { 'X-Registry-Auth': encoded.replaceAll('+', '-').replaceAll('/', '_') };
}
