/*
 * Lua snippets for tests that compare script behavior with redis-server.
 */

/**
 * Defines `show(...)` on a single line. It prints the fractions, nils and string keys that conversion to a reply would
 * drop, and hides what scripts cannot rely on: addresses, key order and the sign of NaN.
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

/** Template tag for one script per line. Backslashes pass through to Lua, and `¶` is a line break within a script. */
export function lines({ raw }: TemplateStringsArray): string[] {
  return raw[0]!
    .trim()
    .split('\n')
    .map((line) => line.trim().replaceAll('¶', '\n'))
}

/** Builds an EVAL that prints all return values of a script. As in the Lua REPL, a leading `=` means `return`. */
export function evalAndShow(script: string): string[] {
  const body = script.replace(/^=/, 'return ')
  return [
    'EVAL',
    `${SHOW} local function script(...) ${body} end return (show(script()))`,
    '1',
    'key',
    'argument',
  ]
}
