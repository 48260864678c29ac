import { conformanceWith } from './runner.ts'
import { cases } from './scripts/redis-8.ts'

conformanceWith('redis-8', 'Redis 8', cases)
