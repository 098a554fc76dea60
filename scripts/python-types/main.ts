/** The entry point of `npm run generate -- python`. */
import { writeFileSync } from 'node:fs';
import { generatedFiles } from './files.ts';

for (const [path, format] of Object.entries(generatedFiles)) writeFileSync(path, format());
