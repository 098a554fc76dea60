/**
 * Maps each entry module to its bundled script, so that a browser loads one file and the master
 * need not strip types. scripts/bundle.ts builds the scripts and fills in this table; it is empty
 * when running from source.
 */
export const browserBundles: Readonly<Record<string, string>> = {};
