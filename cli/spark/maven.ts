/** Fetches one artifact as Maven would, without needing Maven. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { MesozooError } from '#protocol/core/errors.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { streamUrl } from '#runtime/net/http/download.ts';
import type { Platform } from '../core/context.ts';

const MAVEN_CENTRAL = 'https://repo.maven.apache.org/maven2';
const STALL_MS = 60_000;

/** Reads from ~/.m2, or else from Maven Central or its mirror. Rejects with UNAVAILABLE. */
export async function fetchArtifact(
  { path, sha256 }: { readonly path: string; readonly sha256: string },
  env: Platform['env'],
): Promise<Buffer> {
  const directory = join(env.HOME || getHomeDirectory(), '.m2');
  const [local, settings] = [join(directory, 'repository', path), join(directory, 'settings.xml')];
  const mirror = existsSync(settings) ? findMirror(settings) : undefined;
  const source = existsSync(local) ? local : `${mirror ?? MAVEN_CENTRAL}/${path}`;
  try {
    const bytes =
      source === local
        ? readFileSync(local)
        : await buffer(streamUrl(source, { env, stallMs: STALL_MS }));
    if (createHash('sha256').update(bytes).digest('hex') === sha256) return bytes;
    throw new Error('wrong checksum');
  } catch (cause) {
    throw new MesozooError(
      'UNAVAILABLE',
      `cannot fetch ${source} (${(cause as Error).message}); name a mirror in ${settings}, or copy the file to ${local}`,
      { cause },
    );
  }
}

/** Returns the URL of the first mirror of Maven Central in a settings.xml. */
function findMirror(path: string): string | undefined {
  // XML may declare another encoding. Only the lines with a URL are used, and those are ASCII.
  const settings = decodeText(readFileSync(path), path, /^(?!.*<url>).*/gm);
  const mirrors = settings.replace(/<!--.*?-->/gs, '').match(/<mirror>.*?<\/mirror>/gs);
  const mirror = mirrors?.find((text) => {
    const names = /<mirrorOf>(.*?)</s.exec(text)?.[1]?.split(/[\s,]+/) ?? [];
    const isIncluded = ['central', '*', 'external:*'].some((name) => names.includes(name));
    return isIncluded && !names.includes('!central');
  });
  return /<url>\s*(.*?)\/?\s*</s.exec(mirror ?? '')?.[1];
}
