import { conformance } from './runner.ts'
import { cases } from './scripts/acl.ts'

conformance('acl', cases)
