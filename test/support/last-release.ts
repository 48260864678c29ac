/*
 * Builds earlier releases from this repository's git history.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, readText } from './repository.ts'

const git = (...args: string[]): string => execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim()

/** Returns the newest version in the changelog, or the one before it if HEAD is the commit that releases it. */
export function lastRelease(): string {
  const ownSubject = git('log', '-1', '--format=%s')
  const versions = [...readText('CHANGELOG.md').matchAll(/^## (\d\S+) - /gm)].map(([, version]) => version!)
  return versions.find((version) => ownSubject !== `Release ${version}`)!
}

export function releaseCommit(version: string): string {
  const subject = `Release ${version}`
  const commit = git('log', '-1', '--format=%H', `--grep=^${subject}$`)
  if (commit === '') throw new Error(`This clone has no commit "${subject}". Run git fetch --unshallow.`)
  return commit
}

/** The version of the peer protocol that a commit speaks. */
export function peerProtocolOf(commit: string): number {
  const line = git('grep', '-h', '^export const PROTOCOL = ', commit, '--', 'src')
  return Number(/= (\d+)$/.exec(line)![1])
}

/** Builds the commit and returns the path of its main.js. Reuses this checkout's node_modules, so no network is needed. */
export function compileCommit(commit: string, directory: string): string {
  mkdirSync(directory)
  git('archive', '--output', join(directory, 'sources.tar'), commit, ':!test', ':!docs')
  execFileSync('tar', ['-xf', 'sources.tar'], { cwd: directory })
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
  execFileSync('npm', ['run', '--silent', 'bundle'], { cwd: directory })
  return join(directory, 'dist/src/main.js')
}
