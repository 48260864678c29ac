import { conformance } from './runner.ts'
import { cases } from './scripts/geo.ts'

conformance('geo', cases)
