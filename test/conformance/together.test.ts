/* With placement together, transactions and blocking commands over any keys get the replies of one Redis. */
import { startTogetherSubject } from '../support/mesh-subject.ts'
import { conformance } from './runner.ts'
import { cases as blocking } from './scripts/blocking.ts'
import { cases as transactions } from './scripts/transactions.ts'

conformance('with placement together', [...transactions, ...blocking], { startOurs: startTogetherSubject })
