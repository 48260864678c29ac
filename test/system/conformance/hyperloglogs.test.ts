import { conformance } from './runner.ts'
import { cases } from './scripts/hyperloglogs.ts'

conformance('hyperloglogs', cases)
