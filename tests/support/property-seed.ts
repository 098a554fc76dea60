/**
 * Fixes the seed of property tests, so that a commit always gives the same result. `npm run
 * properties` tries other seeds.
 */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.PROPERTY_SEED ?? 1) });
