/**
 * Describes the packages that are inlined into the bundles: their license texts, which must be redistributed, and a CycloneDX bill
 * of materials.
 */
import { readdirSync, readFileSync } from 'node:fs'

const PACKAGE_DIRECTORY = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/

const manifestOf = (directory) => JSON.parse(readFileSync(`${directory}/package.json`, 'utf8'))

/** `inputs`: the paths of all files that were bundled. */
export function packageDirectoriesOf(inputs) {
  return [...new Set(inputs.flatMap((path) => PACKAGE_DIRECTORY.exec(path) ?? []))].sort()
}

export function licenseOf(directory) {
  const { name, version } = manifestOf(directory)
  const files = readdirSync(directory).filter((file) => /^(?:licen[cs]e|notice)/i.test(file))
  if (files.length === 0) throw new Error(`${name} has no license file`)
  return [
    `== ${name} ${version}\n`,
    ...files.map((file) => readFileSync(`${directory}/${file}`, 'utf8')),
  ].join('\n')
}

/** `npm sbom` would list all packages of the tests too. */
export function billOfMaterials(directories) {
  const metadata = { component: componentOf('.') }
  const bill = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    metadata,
    components: directories.map(componentOf),
  }
  return `${JSON.stringify(bill, null, 2)}\n`
}

function componentOf(directory) {
  const { license, name, version } = manifestOf(directory)
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
  return { type: 'library', name, version, purl, ...(license && { licenses: [{ expression: license }] }) }
}
