import { conformance } from './runner.ts'
import { cases } from './scripts/tracking.ts'

conformance('tracking', cases)
