import { conformance } from './runner.ts'
import { cases } from './scripts/dump.ts'

conformance('dump', cases)
