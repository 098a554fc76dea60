/** Before `npm pack`: the bundles that a package runs from, since it has no bundler and lies where Node strips no types. */
import { rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { bundle } from '../../cli/bundle.ts';

const dist = fileURLToPath(new URL('../../dist', import.meta.url));
rmSync(dist, { recursive: true, force: true });
await bundle(dist);
