/**
 * The `--uri` option of `submit`: a URI followed by comma-separated fetch settings. The master
 * validates both.
 */
import { resolve } from 'node:path';
import type { RequestedUri } from '#protocol/tasks/spec/uris.ts';

/** Matches only known settings at the end, because the URI itself may contain commas. */
const SETTING = /,(?:(cache|executable|no-extract)|(as|sha256|sha512)=([^,]*))$/;

export function collectUris(text: string, previous: readonly RequestedUri[] = []): RequestedUri[] {
  const uri: Exclude<RequestedUri, string> = { value: text };
  for (let found = SETTING.exec(text); found !== null; found = SETTING.exec(uri.value)) {
    const [, flag, name, value] = found;
    if (flag === 'cache' || flag === 'executable') uri[flag] = true;
    else if (flag === 'no-extract') uri.extract = false;
    else if (name === 'as') uri.outputFile = value;
    else uri.checksum = `${name}:${value}`;
    uri.value = uri.value.slice(0, found.index);
  }
  if (/^[^:]+$/.test(uri.value)) uri.value = resolve(uri.value);
  return [...previous, uri];
}
