/**
 * Prints a comparison of two systems as a Markdown table, row by row, and optionally writes it to a JSON file. Each row
 * shows the ratio between the two and whether it meets the row's target, if any.
 */
import { writeFileSync } from 'node:fs'

export interface Row {
  readonly what: string
  readonly unit: string
  readonly ours: number
  readonly theirs: number
  /** True if higher is better. */
  readonly isRate: boolean
  /** The name of the baseline, if the rows have different baselines. */
  readonly against?: string
  /** Minimum ratio for a rate, maximum ratio otherwise. */
  readonly target?: number | undefined
}

export type Columns = 'ours and redis' | 'ours and the other checkout' | 'ours and targets'

const HEADERS: Readonly<Record<Columns, string>> = {
  'ours and redis': '| what | ours | redis-server | ratio | unit |\n| --- | ---: | ---: | ---: | --- |',
  'ours and the other checkout':
    '| what | ours | other checkout | ratio | unit |\n| --- | ---: | ---: | ---: | --- |',
  'ours and targets':
    '| what | ours | against | ratio | target | holds | unit | against what |\n| --- | ---: | ---: | ---: | ---: | --- | --- | --- |',
}

export class Report {
  readonly rows: Row[] = []
  readonly #columns: Columns

  constructor(columns: Columns) {
    this.#columns = columns
    console.log(HEADERS[columns])
  }

  add(row: Row): void {
    this.rows.push(row)
    console.log(this.#line(row))
  }

  /** Writes all rows and the run's `metadata` as JSON. */
  write(file: string, metadata: object): void {
    const rows = this.rows.map((row) => ({ ...row, holds: meetsTarget(row) }))
    writeFileSync(file, `${JSON.stringify({ ...metadata, rows }, null, 2)}\n`)
  }

  #line(row: Row): string {
    const { what, ours, theirs, unit, against, isRate, target } = row
    const cells = [what, format(ours), format(theirs), (ours / theirs).toFixed(2)]
    if (this.#columns === 'ours and targets') {
      const bound = target === undefined ? '' : `${isRate ? '>=' : '<='} ${target}`
      const outcome = { true: 'yes', false: '**no**', undefined: '' }[`${meetsTarget(row)}`]!
      cells.push(bound, outcome, unit, against ?? '')
    } else cells.push(unit)
    return `| ${cells.join(' | ')} |`
  }
}

function meetsTarget({ isRate, ours, target, theirs }: Row): boolean | undefined {
  if (target === undefined) return undefined
  return isRate ? ours / theirs >= target : ours / theirs <= target
}

export function format(number: number): string {
  if (number >= 1000) return Math.round(number).toLocaleString('en-US')
  return number >= 100 ? number.toFixed(0) : number.toPrecision(3)
}
