/**
 * Describes a bad disk for operators: its condition, the consequence and the remedy.
 */
import type { DiskCondition, DiskStatus } from '../../redis/session/disk.ts'

const DESCRIPTIONS: Record<
  Exclude<DiskCondition, 'ok'>,
  { symptom: string; effect: string; advice: string }
> = {
  recovering: { symptom: 'has only just recovered', effect: 'the node is catching up', advice: 'Wait.' },
  slow: {
    symptom: 'takes more than a second for a sync',
    effect: 'writes may wait',
    advice: 'Check the disk, and what else uses it.',
  },
  full: {
    symptom: 'is nearly full',
    effect: 'writes that need space get -OOM',
    advice: 'Free up space, or enlarge the disk.',
  },
  stalled: {
    symptom: 'does not complete writes in time',
    effect: 'writes may fail',
    advice: 'Check the disk and its free space.',
  },
}

/** Returns undefined if the disk of the node `name` is healthy. */
export function diskProblem(
  name: string,
  { condition, isWithdrawn }: DiskStatus,
): { readonly text: string; readonly advice: string } | undefined {
  if (condition === 'ok') return undefined
  const { advice, effect, symptom } = DESCRIPTIONS[condition]
  if (!isWithdrawn) return { text: `The disk of ${name} ${symptom}, so ${effect}.`, advice }
  return {
    text: `The disk of ${name} ${symptom}, so it stores no writes, and level ALL is refused while it owns slots.`,
    advice: `${advice} The node rejoins by itself.`,
  }
}
