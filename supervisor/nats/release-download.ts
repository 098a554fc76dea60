/** Downloads a release of nats-server from its makers, and checks it against their SHA256SUMS. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { streamUrl } from '#runtime/net/http/download.ts';

/** The newest release that the tests run with. */
export const NATS_RELEASE = '2.15.3';
const RELEASES_URL = 'https://github.com/nats-io/nats-server/releases/download';
/** The architectures that Node and Go name differently. */
const GO_ARCHITECTURES: Readonly<Record<string, string>> = {
  x64: 'amd64',
  arm: 'arm7',
  ppc64: 'ppc64le',
};
const SILENCE_MS = 6_000;
const FILE_BYTES_MAX = 128 * 1024 ** 2;

/**
 * Resolves with the path of the program in `directory`. MESOZOO_NATS_RELEASES names a mirror with
 * the same layout. Rejects with MISSING_PROGRAM, also if the server is silent for `silenceMs`.
 */
export async function unpackRelease(directory: string, silenceMs = SILENCE_MS): Promise<string> {
  const base = `${process.env.MESOZOO_NATS_RELEASES || RELEASES_URL}/v${NATS_RELEASE}`;
  const architecture = GO_ARCHITECTURES[process.arch] ?? process.arch;
  const name = `nats-server-v${NATS_RELEASE}-${process.platform}-${architecture}`;
  const file = `${name}.tar.gz`;
  const sums = String(await download(`${base}/SHA256SUMS`, silenceMs));
  const [expected] =
    sums
      .split('\n')
      .map((line) => line.trim().split(/\s+\*?/))
      .find(([, listed]) => listed === file) ?? [];
  if (expected === undefined) fail(`${base}/SHA256SUMS does not list ${file}`);
  const archive = await download(`${base}/${file}`, silenceMs);
  const actual = createHash('sha256').update(archive).digest('hex');
  if (actual !== expected)
    fail(`${file} has the checksum ${actual}, but SHA256SUMS has ${expected}`);
  const tar = spawnSync('tar', ['-xzf', '-', '-C', directory, `${name}/nats-server`], {
    input: archive,
  });
  if (tar.status !== 0) fail(`tar cannot unpack ${file}: ${tar.stderr ?? tar.error}`.trim());
  return join(directory, name, 'nats-server');
}

async function download(url: string, silenceMs: number): Promise<Buffer> {
  try {
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of streamUrl(url, { env: process.env, stallMs: silenceMs })) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > FILE_BYTES_MAX) throw new Error('the file is too large');
    }
    return Buffer.concat(chunks);
  } catch (error) {
    return fail(`cannot download ${url}: ${(error as Error).message}`);
  }
}

function fail(reason: string): never {
  throw new MesozooError('MISSING_PROGRAM', reason);
}
