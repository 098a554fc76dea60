/**
 * Runs before `npm pack` and builds the bundles in dist/. An installed package needs them: it has
 * no bundler, and Node strips no types inside node_modules.
 */
import { rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { bundleAll } from './bundle.ts';

const dist = fileURLToPath(new URL('../dist', import.meta.url));
rmSync(dist, { recursive: true, force: true });
await bundleAll(dist);
