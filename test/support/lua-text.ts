/*
 * Lua text: pieces of Lua for tests that compare scripts with redis-server.
 */

/**
 * Defines `show(...)` in one line. A reply would drop fractions, nils and string keys; this prints them. It hides what no
 * script may rely on: addresses, the order of keys, and the sign of NaN.
 */
export const SHOW = `local function shown(v, depth)
  if type(v) == 'number' then return v ~= v and 'nan' or ('%.17g'):format(v) end
  if type(v) == 'string' then return '"' .. v .. '"' end
  if type(v) == 'boolean' then return tostring(v) end
  if type(v) ~= 'table' or depth > 3 then return type(v) end
  local fields = {}
  for key, value in pairs(v) do fields[#fields + 1] = shown(key, depth + 1) .. '=' .. shown(value, depth + 1) end
  table.sort(fields)
  return '{' .. table.concat(fields, ',') .. '}'
end
local function show(...)
  local values = {...}
  for i = 1, select('#', ...) do values[i] = shown(values[i], 1) end
  return table.concat(values, ' ')
end`.replace(/\s+/g, ' ')

/** A Lua string literal for any bytes. */
export function luaString(bytes: string): string {
  return `"${bytes.replace(/[^ -~]|["\\]/g, (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, '0')}`)}"`
}

/** A template with one script a line. Backslashes belong to Lua, and `¶` is a line break inside a script. */
export function lines({ raw }: TemplateStringsArray): string[] {
  return raw[0]!
    .trim()
    .split('\n')
    .map((line) => line.trim().replaceAll('¶', '\n'))
}

/** A request that shows all results of a script. As in Lua's shell, a leading `=` stands for `return`. */
export function showing(script: string): string[] {
  const body = script.replace(/^=/, 'return ')
  return [
    'EVAL',
    `${SHOW} local function script(...) ${body} end return (show(script()))`,
    '1',
    'key',
    'argument',
  ]
}
