export default {
  // The store depends on a native library, which cannot be bundled.
  serverExternalPackages: ['quorate'],
  // `output: 'standalone'` cannot trace the native binaries or the store's worker thread.
  outputFileTracingIncludes: {
    '/**': [
      './node_modules/quorate/dist/{lib,src,worker}/**/*.js',
      './node_modules/{@lmdb,@koromix,koffi}/**/*',
    ],
  },
};
