/** Writes the files that follow from protocol/, for `npm run generate -- docs`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { formatStandaloneNatsConfig } from '../nats/nats-config.ts';
import { referencePages } from './reference.ts';

const directory = new URL('../../docs/reference/', import.meta.url);
mkdirSync(directory, { recursive: true });
for (const [name, content] of Object.entries(referencePages()))
  writeFileSync(new URL(name, directory), content);
writeFileSync(new URL('../../infra/nats.conf', import.meta.url), formatStandaloneNatsConfig('mz'));
