/** The store depends on a native library, which cannot be bundled. */
export default { serverExternalPackages: ['quorate'] };
