/** `--uri` of `submit`: a URI, and behind commas what is to be done with it. The master checks both. */
import { resolve } from 'node:path';
import type { RequestedUri } from '../../../protocol/tasks/spec/uris.ts';

/** Only these, and only at the end: a URI may have commas of its own. */
const SETTING = /,(?:(cache|executable|no-extract)|(as|sha256|sha512)=([^,]*))$/;

export function uriValue(text: string, before: readonly RequestedUri[] = []): RequestedUri[] {
  const uri: Exclude<RequestedUri, string> = { value: text };
  for (let found = SETTING.exec(text); found !== null; found = SETTING.exec(uri.value)) {
    const [, flag, name, given] = found;
    if (flag === 'cache' || flag === 'executable') uri[flag] = true;
    else if (flag === 'no-extract') uri.extract = false;
    else if (name === 'as') uri.outputFile = given;
    else uri.checksum = `${name}:${given}`;
    uri.value = uri.value.slice(0, found.index);
  }
  if (/^[^:]+$/.test(uri.value)) uri.value = resolve(uri.value);
  return [...before, uri];
}
