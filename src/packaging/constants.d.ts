/**
 * Compile-time constants, set with esbuild's `define` option. They do not exist when the sources run under tsx, so test them with
 * `typeof` first.
 */

/** Defined in the CommonJS bundles of the package. */
declare const BUILD_COMMONJS: true | undefined
/** Overrides the number of hash slots in simulator bundles. */
declare const BUILD_SLOT_COUNT: number | undefined
/** Overrides the size of arena segments in simulator bundles. */
declare const BUILD_SEGMENT_BYTES: number | undefined
