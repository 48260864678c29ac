/**
 * Version [Data]: the version of HyperCache, and the Redis version whose behaviour it follows.
 */
export const VERSION = '0.1.0'
/** Clients look at it before they use the expiry of fields, or their cache. */
export const REDIS_VERSION = '7.4.0'
