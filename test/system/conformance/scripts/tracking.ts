/* CLIENT TRACKING: its replies, and the messages that clients get. Only commands are listed; redis-server provides the rest. */
import { type Case, masked } from '../script.ts'

const INFO = ['CLIENT TRACKINGINFO', 'CLIENT GETREDIR']
const LISTEN = 'c2> SUBSCRIBE __redis__:invalidate'

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'the options of CLIENT TRACKING are checked', run: [...INFO, ...['x', 'ON BOGUS', 'ON PREFIX', 'ON PREFIX a', 'ON BCAST OPTIN', 'ON OPTIN OPTOUT', 'ON REDIRECT', 'ON REDIRECT x', 'ON REDIRECT 0', 'ON REDIRECT 999999', 'ON REDIRECT @c1 REDIRECT @c1', 'ON BCAST PREFIX ab PREFIX a', 'OFF', 'OFF BCAST'].map((args) => `CLIENT TRACKING ${args}`), 'CLIENT CACHING YES', ...INFO] },
  { name: 'a mode changes only through OFF', run: ['ON', 'ON BCAST', 'ON OPTIN NOLOOP', 'ON OPTOUT', 'ON', 'OFF', 'ON BCAST PREFIX b PREFIX a', 'ON', 'ON BCAST PREFIX ab', 'ON BCAST PREFIX c', 'OFF', 'ON BCAST'].flatMap((args) => [`CLIENT TRACKING ${args}`, ...INFO]) },
  { name: 'CLIENT CACHING holds for one request', run: ['OPTIN', 'OPTOUT', ''].flatMap((mode) => [`CLIENT TRACKING ON ${mode}`, 'CLIENT CACHING x', 'CLIENT CACHING YES', ...INFO, 'CLIENT CACHING NO', ...INFO, ...INFO, 'CLIENT TRACKING OFF']) },
  { name: 'a key that was read is invalidated once', run: ['CLIENT TRACKING ON', 'GET a', 'MGET b c', 'HGETALL h', 'c2> SET a 1', 'c2> SET a 2', 'c2> SET unread 1', 'c2> HSET h f v', 'c2> DEL b', 'c2> SET c 1'] },
  // In a mesh, the first invalidation may arrive after the second read, in which case it covers both changes.
  { name: 'on one node, a key that is read again is invalidated again', run: ['CLIENT TRACKING ON', 'GET c', 'c2> SET c 1', 'GET c', 'c2> DEL c'] },
  { name: 'a write of the client itself invalidates, unless it has NOLOOP', run: ['CLIENT TRACKING ON', 'GET a', 'SET a 1', 'INCR b', 'INCR b', 'CLIENT TRACKING ON NOLOOP', 'GET c', 'SET c 1', 'GET d', 'c2> SET d 1'] },
  { name: 'a name stands for the key in all databases', run: ['CLIENT TRACKING ON', 'GET a', 'c2> SELECT 3', 'c2> SET a 1'] },
  { name: 'OPTIN and OPTOUT choose the requests', run: ['CLIENT TRACKING ON OPTIN', 'GET a', 'CLIENT CACHING YES', 'GET b', 'GET c', 'CLIENT CACHING YES', 'MULTI', 'GET d', 'GET e', 'EXEC', 'GET f', 'c2> MSET a 1 b 1 c 1', 'c2> SET d 1', 'c2> MSET e 1 f 1', 'c3> CLIENT TRACKING ON OPTOUT', 'c3> CLIENT CACHING NO', 'c3> GET g', 'c3> GET h', 'c3> CLIENT CACHING NO', 'c3> NOSUCH', 'c3> GET i', 'c2> MSET g 1 h 1', 'c2> SET i 1'] },
  { name: 'CLIENT CACHING YES inside MULTI holds until EXEC', protocol: 3, run: ['CLIENT TRACKING ON OPTIN', 'MULTI', 'GET {t}a', 'CLIENT CACHING YES', 'GET {t}b', 'EXEC', 'GET {t}c', 'c2> MSET {t}a 1 {t}b 1 {t}c 1'] },
  { name: 'CLIENT CACHING NO inside MULTI holds until EXEC', protocol: 3, run: ['CLIENT TRACKING ON OPTOUT', 'MULTI', 'CLIENT CACHING NO', 'GET {t}a', 'EXEC', 'GET {t}b', 'c2> MSET {t}a 1 {t}b 1'] },
  { name: 'the reads of a script are tracked', run: ['CLIENT TRACKING ON', `EVAL "return redis.call('GET', KEYS[1])" 1 a`, 'c2> SET a 1'] },
  { name: 'BCAST names all changed keys with a prefix', run: ['CLIENT TRACKING ON BCAST PREFIX {u} PREFIX v', 'c2> MSET {u}2 1 {u}1 1', 'c2> SET x 1', 'c2> SET v 1', 'c2> SET v 2', 'SET v 3', 'CLIENT TRACKING ON BCAST NOLOOP PREFIX w', 'SET v 4', 'c2> SET w 1'] },
  { name: 'REDIRECT sends the messages to a subscriber', run: [LISTEN, 'CLIENT TRACKING ON REDIRECT @c2', masked('CLIENT TRACKINGINFO'), masked('CLIENT GETREDIR'), 'GET a', 'c3> SET a 1'] },
  { name: 'OFF and RESET end the messages', run: ['CLIENT TRACKING ON', 'GET a', 'CLIENT TRACKING OFF', 'c2> SET a 1', 'CLIENT TRACKING ON', 'GET b', 'RESET', 'c2> SET b 1', ...INFO] },
  { name: 'on one node, a flush and an expiry invalidate', run: ['CLIENT TRACKING ON', 'SET e 1 PX 50', 'GET e', 'DEBUG SLEEP 0.06', 'c2> GET e', 'GET a', 'c2> FLUSHALL'] },
  { name: 'on one node, a broken redirection is shown', protocol: 2, run: ['CLIENT TRACKING ON REDIRECT @c2', 'GET a', 'close c2', 'c3> SET a 1', masked('CLIENT TRACKINGINFO')] },
]
