/**
 * The HyperCache version, and the Redis version reported to clients.
 */
export const VERSION = '0.4.0'
/** Clients check this before using hash field expiry or client-side caching. */
export const REDIS_VERSION = '7.4.0'
