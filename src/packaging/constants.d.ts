/**
 * Compile-time constants, set with esbuild's `define` option. They do not exist when the sources run without a build, so test them
 * with `typeof` first.
 */

/** Defined in the CommonJS bundles of the package. */
declare const BUILD_COMMONJS: true | undefined
/** The source text of the worker thread for long scripts. */
declare const BUILD_SCRIPT_WORKER: string | undefined
/** The files of the web UI, as JSON of a list of names and texts. */
declare const BUILD_PAGE_ASSETS: string | undefined
/** Overrides the number of hash slots in simulator bundles. */
declare const BUILD_SLOT_COUNT: number | undefined
/** Overrides the size of arena segments in simulator bundles. */
declare const BUILD_SEGMENT_BYTES: number | undefined
