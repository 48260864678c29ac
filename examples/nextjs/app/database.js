// A file stands in for the database that all servers share.
import { readFile, rename, writeFile } from 'node:fs/promises'

const pathOf = () => process.env.PRICE_FILE ?? '/tmp/example-price'

export function readPrice() {
  return readFile(/* turbopackIgnore: true */ pathOf(), 'utf8').catch(() => '10')
}

export async function writePrice(price) {
  const temporary = `${pathOf()}.${crypto.randomUUID()}`
  await writeFile(temporary, String(Number(price)))
  await rename(temporary, pathOf())
}
