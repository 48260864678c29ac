/** Licences [Adapter]: collects the licences of the packages whose code is in the bundles. They require that their text goes along. */
import { readdirSync, readFileSync } from 'node:fs'

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/

/** `inputs`: the paths of all files that were bundled. */
export function licencesOf(inputs) {
  const folders = new Set(inputs.flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []))
  return [...folders].sort().map(licenceOf).join('\n')
}

function licenceOf(folder) {
  const { name, version } = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))
  const files = readdirSync(folder).filter((file) => /^(?:licen[cs]e|notice)/i.test(file))
  if (files.length === 0) throw new Error(`${name} has no licence file`)
  return [`== ${name} ${version}\n`, ...files.map((file) => readFileSync(`${folder}/${file}`, 'utf8'))].join(
    '\n',
  )
}
