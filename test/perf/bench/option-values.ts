/** Parses the values of the benchmarks' command-line options. */
import { InvalidArgumentError } from 'commander'

export function parseNumber(text: string): number {
  if (!(Number(text) >= 0)) throw new InvalidArgumentError('Use a number such as 0.5, 3000 or 10e6.')
  return Number(text)
}

export function parseList(text: string): string[] {
  return text.split(',')
}
