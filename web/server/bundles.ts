/**
 * Where each page lies as one script, by the path of its first module: a browser then asks for one file, not a hundred,
 * and the master needs no stripper of types. cli/bundle.ts makes them with a master's bundle, and puts their places here.
 */
export const pageBundles: Readonly<Record<string, string>> = {};
