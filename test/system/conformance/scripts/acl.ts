/*
 * Conformance cases for ACL. Users persist across cases, so each case deletes its own.
 */
import { type Case, fields, type Step, shape, typeOnly, unordered } from '../script.ts'

const HASH = 'a'.repeat(64)
const END = ['AUTH default x', 'ACL DELUSER u v']

/** The steps run as a user with these rules. */
const as = (rules: string, ...steps: Step[]): Step[] => [
  `ACL SETUSER u on >p ${rules}`,
  'AUTH u p',
  ...steps,
  ...END,
]
const shown = (...rules: string[]): Step[] =>
  rules.flatMap((one) => [`ACL SETUSER u ${one}`, 'ACL GETUSER u', 'ACL LIST'])
const dry = (...requests: string[]): Step[] => requests.map((request) => `ACL DRYRUN u ${request}`)
const script = (body: string, ...keys: string[]): Step => ['EVAL', body, String(keys.length), ...keys]

// biome-ignore format: one case a line
export const cases: readonly Case[] = [
  { name: 'ACL shows the default user', run: ['ACL WHOAMI', 'ACL USERS', 'ACL LIST', 'ACL GETUSER default', 'ACL GETUSER nobody', 'ACL HELP', 'ACL', 'ACL BOGUS', 'ACL DELUSER default', 'ACL DELUSER nobody', 'ACL SAVE', 'ACL LOAD'] },
  { name: 'ACL SETUSER adds rules to a user', run: [...shown('', 'on >p >q >p', `<q #${HASH}`, `!${HASH} ~a* %R~b %W~c %W~b &x*`, '+get', 'nopass allkeys allchannels allcommands', '-set', 'off resetkeys resetchannels nocommands resetpass', '+@hash (+get ~k) "(+set %W~w &c)"', 'clearselectors skip-sanitize-payload', 'reset', '+select|0', '-@all +config|get'), 'ACL USERS', 'ACL DELUSER u u v'] },
  { name: 'ACL SETUSER refuses wrong rules, and changes nothing then', run: [...['+foo', '+@foo', '#abc', '!abc', '<nope', '(+get', '+get|a|b', '+config|foo', '-select|0', '%X~a', '%~a', 'foo', '"~a b"', '(on)', '+|a', '+get|', '+config|get|x', ')', '~* ~a', '&* &a'].map((rule) => `ACL SETUSER u on ${rule}`), 'ACL SETUSER "a b"', 'ACL USERS'] },
  { name: 'ACL CAT lists categories and their commands', run: [fields('ACL CAT', 'keyspace', 'hash', 'stream', 'scripting'), ...['geo', 'hyperloglog', 'LIST', 'set', 'transaction', 'bitmap', 'pubsub', 'blocking'].map((name) => unordered(`ACL CAT ${name}`)), 'ACL CAT foo', 'ACL CAT a b'] },
  { name: 'ACL GENPASS checks its bits', run: [typeOnly('ACL GENPASS'), typeOnly('ACL GENPASS 5'), 'ACL GENPASS 0', 'ACL GENPASS 4097', 'ACL GENPASS x', 'ACL GENPASS 1 2'] },
  { name: 'AUTH and HELLO log in as a user that is on', run: ['ACL SETUSER u >p >q +acl|whoami', 'AUTH u p', 'ACL SETUSER u on', 'AUTH u x', 'AUTH u q', 'ACL WHOAMI', 'PING', 'AUTH v p', 'ACL WHOAMI', 'RESET', 'ACL WHOAMI', 'HELLO 2 AUTH u x', typeOnly('HELLO 2 SETNAME n AUTH u p'), 'ACL WHOAMI', ...END] },
  { name: 'a user runs only its commands, sub-commands and first arguments', run: as('~* +@string -append +object|encoding +select|1', 'SET k v', 'APPEND k v', 'LPUSH l a', 'OBJECT ENCODING k', 'OBJECT FREQ k', 'SELECT 2', 'SELECT 1', 'GET', 'NOSUCH', 'FLUSHALL') },
  { name: 'a user reads and writes only its keys', run: as('+@all ~a* %R~r* %W~w*', 'SET a 1', 'SET b 1', 'SET r 1', 'SET w 1', 'SET w 1 GET', 'GET r', 'GET w', 'STRLEN w', 'MGET a r', 'MGET a b', 'MSET a 1 b 2', 'COPY r w', 'COPY w a', 'RENAME a b', 'INCR w', 'DEL w', 'BLPOP b 1', 'SUNIONSTORE w r', 'SUNIONSTORE r a', 'ZUNIONSTORE w 1 b', 'XREAD STREAMS b 0', 'BITFIELD r GET u8 0', 'BITFIELD r SET u8 0 1', 'OBJECT ENCODING b', 'WATCH b') },
  { name: 'SORT with patterns needs all keys', run: as('+@all ~a*', 'RPUSH a 1', 'SORT a', 'SORT a BY nosort', 'SORT a BY a*', 'SORT a GET #', 'SORT_RO a GET a*', 'SORT a STORE b') },
  { name: 'one selector must allow a whole request', run: as('+get +mget ~a* (+set +mget ~b*)', 'GET a', 'GET b', 'SET b 1', 'SET a 1', 'MGET a a1', 'MGET b b1', 'MGET a b', 'DEL a') },
  { name: 'a user publishes only on its channels', run: as('+@all &c*', 'PUBLISH c1 m', 'PUBLISH d m', 'SPUBLISH d m', 'PUBSUB NUMSUB d') },
  { name: 'ACL DRYRUN says why a request would be refused', run: ['ACL SETUSER u +@all -del ~a* &c*', ...dry('GET a', 'GET b', 'DEL a', 'MSET a 1 b 2', 'PUBLISH d m', 'SUBSCRIBE c1 d', 'SSUBSCRIBE d', 'PSUBSCRIBE c*', 'PSUBSCRIBE c1*', 'UNSUBSCRIBE d', 'EVAL x 1 b', 'foo', 'GET', 'CONFIG FOO'), 'ACL DRYRUN v GET a', ...END] },
  { name: 'a refused request discards its transaction', run: as('+@all -incr ~a*', 'MULTI', 'SET a 1', 'SET b 1', 'INCR a', 'EXEC', 'MULTI', 'SET a 2', 'GET a', 'EXEC') },
  { name: 'EXEC checks the rules that hold by then', run: as('+@all ~a* ~b*', 'MULTI', 'SET a 1', 'SET b 1', 'INCR a', 'c2> ACL SETUSER u -incr resetkeys ~a*', 'await c2', 'EXEC', 'GET a') },
  { name: 'the commands of a script are checked', run: as('+@all -incr ~a* &c', script("return redis.call('set', KEYS[1], 1)", 'a'), script('return 1', 'b'), script("return redis.call('incr', KEYS[1])", 'a'), script("return redis.pcall('get', 'b')", 'a'), script("return redis.call('publish', 'd', 'm')", 'a'), script("return {redis.acl_check_cmd('get', 'b'), redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('get')}"), 'MULTI', script("return redis.pcall('incr', KEYS[1])", 'a'), 'EXEC') },
  { name: 'a deleted user loses its connections, blocked or inside MULTI', run: ['ACL SETUSER u on nopass +@all ~*', 'c2> AUTH u x', 'await c2', 'c3> AUTH u x', 'await c3', 'c2> BLPOP l 0', 'c3> MULTI', 'await c3', 'ACL DELUSER u', 'await c2', 'await c3'] },
  { name: 'a subscriber that loses its channel loses its connection', run: ['ACL SETUSER u on nopass +@all &c &d', 'c2> AUTH u x', 'await c2', 'c2> SUBSCRIBE c', 'ACL SETUSER u resetchannels &c', 'PUBLISH c m', 'ACL SETUSER u resetchannels', 'CLIENT KILL USER u', ...END] },
  { name: 'CLIENT KILL finds the clients of a user', run: ['ACL SETUSER u on nopass', 'c2> AUTH u x', 'await c2', 'CLIENT KILL USER u', 'await c2', ...END] },
  { name: 'ACL LOG counts refusals and failed logins', run: ['ACL LOG RESET', 'ACL LOG', ...as('+get ~a', 'GET b', 'GET b'), 'ACL LOG 0', shape('ACL LOG'), 'AUTH u wrong', shape('ACL LOG'), shape('ACL LOG 1'), 'ACL LOG -1', 'ACL LOG x', 'ACL LOG 1 2', 'ACL LOG RESET', 'ACL LOG'] },
  { name: 'acl-pubsub-default gives new users all channels', config: { 'acl-pubsub-default': 'allchannels' }, run: ['ACL SETUSER u', 'ACL GETUSER u', ...END] },
  { name: 'command rules are shown in the order in which they were given', run: [...shown('+set +get +@hash -hget', '-set +config|get +config|set', '-config', '+@hash', '+@all -@list +lpop -select +select|0', '+select'), ...END] },
  { name: 'a blocked client that loses its permission gets no element', run: [...['resetkeys', '-blpop', '-get'].flatMap((rule) => ['ACL SETUSER u reset on nopass +@all ~l', 'c2> AUTH u x', 'await c2', 'c2> BLPOP l 0', `ACL SETUSER u ${rule}`, 'RPUSH l a', 'await c2', 'LPOP l']), 'close c2', ...END] },
]
