/**
 * Bundled packages [Adapter]: describes the packages whose code is in the bundles. Their licences require that their text goes
 * along. They are no dependencies, so a scanner for vulnerabilities finds them only in the bill of materials.
 */
import { readdirSync, readFileSync } from 'node:fs'

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/

const manifestOf = (folder) => JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))

/** `inputs`: the paths of all files that were bundled. */
export function packageFoldersOf(inputs) {
  return [...new Set(inputs.flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []))].sort()
}

export function licenceOf(folder) {
  const { name, version } = manifestOf(folder)
  const files = readdirSync(folder).filter((file) => /^(?:licen[cs]e|notice)/i.test(file))
  if (files.length === 0) throw new Error(`${name} has no license file`)
  return [`== ${name} ${version}\n`, ...files.map((file) => readFileSync(`${folder}/${file}`, 'utf8'))].join(
    '\n',
  )
}

/** `npm sbom` would list all packages of the tests too. */
export function billOfMaterials(folders) {
  const metadata = { component: componentOf('.') }
  const bill = { bomFormat: 'CycloneDX', specVersion: '1.5', metadata, components: folders.map(componentOf) }
  return `${JSON.stringify(bill, null, 2)}\n`
}

function componentOf(folder) {
  const { license, name, version } = manifestOf(folder)
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
  return { type: 'library', name, version, purl, ...(license && { licenses: [{ expression: license }] }) }
}
