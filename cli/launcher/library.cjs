/**
 * Returns an entry point of the library, which a clone compiles on demand. Returns undefined inside
 * a user's bundle, where a module has no path. Bundlers do not follow the computed `require`.
 */
exports.loadUnlessBundled = (source) =>
  module.path && require([module.path, 'bundle-loader.cjs'].join('/')).loadLibrary(source);
