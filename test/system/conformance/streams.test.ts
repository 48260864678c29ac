import { conformance } from './runner.ts'
import { cases } from './scripts/streams.ts'

conformance('streams', cases)
