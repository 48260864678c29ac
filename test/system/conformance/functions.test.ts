import { conformance } from './runner.ts'
import { cases } from './scripts/functions.ts'

conformance('functions', cases)
