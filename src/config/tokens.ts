/**
 * Tokenizing and quoting for configuration files. Double quotes support \n \r \t \b \a \xHH and backslash escapes;
 * single quotes support only \'. A closing quote must end the token.
 */
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }

/** Returns the tokens, or undefined if a quote is not closed properly. */
export function splitTokens(line: string): string[] | undefined {
  const tokens: string[] = []
  let at = 0
  for (;;) {
    while (isSpace(line[at])) at++
    if (at >= line.length) return tokens
    let token = ''
    while (at < line.length && !isSpace(line[at])) {
      const quote = line[at]!
      if (quote !== '"' && quote !== "'") {
        token += quote
        at++
        continue
      }
      const quoted = readQuoted(line, at + 1, quote)
      if (quoted === undefined) return undefined
      token += quoted.text
      at = quoted.end
    }
    tokens.push(token)
  }
}

/** Avoids `\s` and `trim`, which also match 0xa0, a common UTF-8 continuation byte. */
function isSpace(char: string | undefined): boolean {
  return char !== undefined && /[ \t-\r]/.test(char)
}

function readQuoted(line: string, start: number, quote: string): { text: string; end: number } | undefined {
  let text = ''
  let at = start
  while (at < line.length) {
    if (line[at] === quote) {
      const end = at + 1
      return end === line.length || isSpace(line[end]) ? { text, end } : undefined
    }
    const next = line[at + 1]
    const code = quote === '"' ? /^\\x([0-9a-f]{2})/i.exec(line.slice(at, at + 4)) : null
    if (code !== null) {
      text += String.fromCharCode(Number.parseInt(code[1]!, 16))
      at += 4
    } else if (line[at] === '\\' && next !== undefined && (quote === '"' || next === "'")) {
      text += quote === '"' ? (ESCAPES[next] ?? next) : next
      at += 2
    } else {
      text += line[at]
      at++
    }
  }
  return undefined
}

/** Formats a token for a configuration file, quoting it only if necessary. */
export function quoteToken(token: string): string {
  if (/^[A-Za-z0-9._/:*@%+,=$-]+$/.test(token)) return token
  let quoted = ''
  for (const char of token) {
    const code = char.charCodeAt(0)
    if (char === '"' || char === '\\') quoted += `\\${char}`
    else if (code >= 32 && code < 127) quoted += char
    else quoted += `\\x${code.toString(16).padStart(2, '0')}`
  }
  return `"${quoted}"`
}

/**
 * Directive values, like client arguments, are byte strings (one character per byte), whereas Node.js APIs use decoded
 * UTF-8.
 */
export function toLatin1(text: string): string {
  return Buffer.from(text).toString('latin1')
}

/** Inverse of `toLatin1`. Every path read from a directive must be converted before it is passed to the file system. */
export function fromLatin1(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString()
}
