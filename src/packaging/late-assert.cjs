/**
 * Late assert [Adapter]: stands for `assert` in the bundle of the node. redis-parser needs that module only for a malformed reply,
 * and loading it would add 3 ms to each start.
 */
module.exports = new Proxy((...args) => require('node:assert')(...args), {
  get: (_, name) => require('node:assert')[name],
})
