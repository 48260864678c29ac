/**
 * The output of the command line, and the text that is safe to write to it.
 */

export interface Output {
  readonly isTTY?: boolean
  write(text: string): unknown
}

export const ERASE_LINE = '\r\x1b[K'

/** Replaces control characters, since names and messages from the network must not inject terminal escapes. */
export function printable(text: string): string {
  return text.replace(/(?!\n)\p{Cc}/gu, '?')
}

/** JSON.stringify does not escape control characters above 0x7e, and terminals interpret some of them. */
export function printableJson(json: object): string {
  return JSON.stringify(json).replace(/\p{Cc}/gu, (control) => `\\u00${control.charCodeAt(0).toString(16)}`)
}
